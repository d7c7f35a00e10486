//! The views that select a page of the results.

use std::ops::Range;

use crate::{
    error::{Error, Result},
    xml::{Element, ElementExt, Xml, m},
};

const INVALID_SIZE: Error =
    Error::of("ErrorInvalidPagingMaxRows", "MaxEntriesReturned must be a positive number.");
const INVALID_OFFSET: Error =
    Error::of("ErrorInvalidIndexedPagingParameters", "The offset must not be negative.");
const INVALID_FRACTION: Error =
    Error::of("ErrorInvalidFractionalPagingParameters", "The fraction must be between 0 and 1.");

#[derive(Clone, Copy, Default)]
pub(super) struct Paging {
    /// The number of results between the base point and the page.
    pub(super) offset: usize,
    /// The numerator and denominator of the offset, which they replace.
    fraction: Option<(usize, usize)>,
    /// The base point is the end of the results. A page still lists them in their order.
    pub(super) is_from_end: bool,
    pub(super) size: Option<usize>,
}

impl Paging {
    /// Reads any kind of view.
    pub(super) fn parse(view: &Element) -> Result<Self> {
        let number = |name, error: Error| {
            let parse = |text: &str| text.trim().parse::<u32>().map(|number| number as usize);
            view.attribute_named(name).map(parse).transpose().map_err(|_| error)
        };
        let fraction =
            number("Numerator", INVALID_FRACTION)?.zip(number("Denominator", INVALID_FRACTION)?);
        let size = number("MaxEntriesReturned", INVALID_SIZE)?;
        match (size, fraction) {
            (Some(0), _) => Err(INVALID_SIZE),
            (_, Some((part, whole))) if whole == 0 || part > whole => Err(INVALID_FRACTION),
            _ => Ok(Self {
                offset: number("Offset", INVALID_OFFSET)?.unwrap_or(0),
                is_from_end: view.attribute_named("BasePoint") == Some("End"),
                fraction,
                size,
            }),
        }
    }

    /// Returns the positions of the page among `total` results, and `RootFolder` with its attributes.
    pub(super) fn window(self, total: usize) -> (Range<usize>, Xml) {
        let near =
            self.fraction.map_or(self.offset, |(part, whole)| total * part / whole).min(total);
        let far = self.size.map_or(total, |size| total.min(near + size));
        let root = match self.fraction {
            Some(_) => m("RootFolder")
                .attribute("NumeratorOffset", far)
                .attribute("AbsoluteDenominator", total),
            None => m("RootFolder").attribute("IndexedPagingOffset", far),
        };
        let root = root.attribute("TotalItemsInView", total);
        let window = if self.is_from_end { total - far..total - near } else { near..far };
        (window, root.attribute("IncludesLastItemInRange", far == total))
    }

    pub(super) fn page<T>(self, all: Vec<T>) -> (Vec<T>, Xml) {
        let (window, root) = self.window(all.len());
        (all.into_iter().take(window.end).skip(window.start).collect(), root)
    }
}
