//! A compact list of serialised items. A large directory is held once in this form and decoded one
//! entry at a time.

use std::marker::PhantomData;

use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// The size of one chunk. Chunks are never reallocated, so growth needs no second copy, and they
/// can be freed individually.
const PIECE: usize = 256 << 10;

/// An append-only list whose items are stored serialised with postcard.
pub struct Spool<T> {
    pieces: Vec<Vec<u8>>,
    /// The chunk index, start offset and end offset of each item.
    places: Vec<(u32, u32, u32)>,
    of: PhantomData<fn() -> T>,
}

impl<T> Default for Spool<T> {
    fn default() -> Self {
        Self { pieces: Vec::new(), places: Vec::new(), of: PhantomData }
    }
}

impl<T> std::fmt::Debug for Spool<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Spool({})", self.places.len())
    }
}

/// An item cannot be serialised, or is larger than 4 GiB.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("an entry is too large")]
pub struct TooLarge;

impl<T> Spool<T> {
    pub fn len(&self) -> usize {
        self.places.len()
    }

    pub fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    fn packed(&self, at: usize) -> Option<&[u8]> {
        let (piece, from, to) = *self.places.get(at)?;
        self.pieces.get(piece as usize)?.get(from as usize..to as usize)
    }

    /// Decodes only the leading fields of an item, borrowing from the list.
    pub fn head<'a, H: Deserialize<'a>>(&'a self, at: usize) -> Option<H> {
        postcard::take_from_bytes(self.packed(at)?).ok().map(|(head, _)| head)
    }
}

impl<T: Serialize> Spool<T> {
    /// Appends an item.
    ///
    /// # Errors
    /// Returns [`TooLargeError`] and leaves the item out if it cannot be stored.
    pub fn push(&mut self, item: &T) -> Result<(), TooLarge> {
        let packed = postcard::to_allocvec(item).map_err(|_| TooLarge)?;
        let fits = |piece: &&mut Vec<u8>| piece.len() + packed.len() <= piece.capacity();
        if self.pieces.last_mut().filter(fits).is_none() {
            self.pieces.push(Vec::with_capacity(PIECE.max(packed.len())));
        }
        let at = self.pieces.len() - 1;
        let Some(piece) = self.pieces.last_mut() else { return Err(TooLarge) };
        let number = |n: usize| u32::try_from(n).map_err(|_| TooLarge);
        let place = (number(at)?, number(piece.len())?, number(piece.len() + packed.len())?);
        piece.extend_from_slice(&packed);
        self.places.push(place);
        Ok(())
    }
}

impl<T: DeserializeOwned> Spool<T> {
    pub fn get(&self, at: usize) -> Option<T> {
        postcard::from_bytes(self.packed(at)?).ok()
    }

    /// Decodes the items in order.
    pub fn iter(&self) -> impl Iterator<Item = T> {
        (0..self.len()).filter_map(|at| self.get(at))
    }

    /// Decodes the items in order, freeing each chunk once it is consumed.
    pub fn drain(mut self) -> impl Iterator<Item = T> {
        let mut piece = 0;
        (0..self.len()).filter_map(move |at| {
            let now = self.places.get(at)?.0 as usize;
            for passed in self.pieces.get_mut(piece..now).into_iter().flatten() {
                *passed = Vec::new();
            }
            piece = now;
            self.get(at)
        })
    }
}

impl<T: Serialize> FromIterator<T> for Spool<T> {
    /// Skips items that are too large.
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        let mut spool = Self::default();
        for item in items {
            let _ = spool.push(&item);
        }
        spool
    }
}

#[cfg(test)]
mod tests {
    use posthouse_directory::{Person, ResourceInfo};

    use super::*;
    use crate::mapped::{Head, HeadKind, MailFacts, MappedEntry, MappedKind, Member, Users};

    fn entry(kind: MappedKind) -> MappedEntry {
        MappedEntry {
            key: vec![0, 200, 7],
            dn: "CN=Anna Groß".into(),
            kind,
            display_name: "Anna".into(),
            addresses: vec!["anna@x.test".into()],
            proxy_addresses: Default::default(),
            mail: MailFacts { hidden: true, ..MailFacts::default() },
            changed: None,
            keys: Vec::new(),
        }
    }

    #[test]
    fn the_head_of_every_kind_is_read_from_the_packed_form() {
        let user = Users { account_name: "anna".into(), disabled: true, ..Users::default() };
        let members = vec![Member::Login("ben".into())];
        let person = Person { given_name: "Anna".into(), ..Person::default() };
        let info = ResourceInfo::default();
        for (kind, head) in [
            (MappedKind::User(user), HeadKind::User("anna")),
            (MappedKind::Group { name: "staff".into(), members }, HeadKind::Group("staff")),
            (MappedKind::Contact(person), HeadKind::Contact("Anna")),
            (
                MappedKind::Resource { name: "room".into(), info, disabled: false },
                HeadKind::Resource("room"),
            ),
        ] {
            let entry = entry(kind);
            let spool: Spool<MappedEntry> = [entry.clone()].into_iter().collect();
            let want = Head { key: &[0, 200, 7], dn: "CN=Anna Groß", kind: head };
            assert_eq!(spool.head::<Head<'_>>(0), Some(want));
            assert_eq!(spool.get(0), Some(entry));
        }
    }

    #[test]
    fn what_went_in_comes_out_in_its_order_across_pieces() {
        let texts = |n: usize| (0..n).map(|n| "x".repeat(n * 1_000)).collect::<Vec<_>>();
        let mut all = texts(60);
        all.push("y".repeat(2 * PIECE));
        all.extend(texts(3));
        let spool: Spool<String> = all.iter().cloned().collect();
        assert!(spool.pieces.len() > 5 && spool.len() == all.len());
        assert_eq!(spool.iter().collect::<Vec<_>>(), all);
        assert_eq!(spool.drain().collect::<Vec<_>>(), all);
    }
}
