//! Generates sample values by driving a type's own `Deserialize` implementation.
//!
//! Every option is `Some`, every collection has one element, and every number is too large for
//! the next smaller integer type. The result is deterministic.

use std::collections::{BTreeMap, BTreeSet};

use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, Error as _, MapAccess, SeqAccess,
    VariantAccess, Visitor,
    value::{Error, U32Deserializer},
};

/// The indices of the fields and variants that lead from the root type to a member. A position
/// does not depend on any Rust name.
pub(super) type Position = Vec<usize>;

type Names = &'static [&'static str];

/// The samples of one type.
pub(super) struct Samples<T> {
    /// One value for the root and one for each enum variant at any depth.
    pub(super) values: BTreeMap<Position, T>,
    /// The name of each field and variant.
    pub(super) names: BTreeMap<Position, &'static str>,
}

/// Generates the samples of `T`. This fails for types that need a self-describing format, such as
/// tagged enums and structs with flattened fields.
pub(super) fn samples<T: DeserializeOwned>() -> Result<Samples<T>, Error> {
    let mut samples = Samples { values: BTreeMap::new(), names: BTreeMap::new() };
    let mut pending = BTreeSet::from([Position::new()]);
    while let Some(target) = pending.pop_first() {
        let mut generator = Generator { target: target.clone(), ..Generator::default() };
        samples.values.insert(target, T::deserialize(&mut generator)?);
        samples.names.extend(generator.names);
        pending.extend(generator.variants.into_iter().filter(|v| !samples.values.contains_key(v)));
    }
    Ok(samples)
}

#[derive(Default)]
struct Generator {
    /// The variant that the value must contain. Enums that do not lead to it use their first variant.
    target: Position,
    position: Position,
    /// The structs and enums that enclose the current position.
    ancestors: Vec<(&'static str, Names)>,
    /// Whether the current position is inside a type that contains itself.
    is_recursive: bool,
    counter: u8,
    names: BTreeMap<Position, &'static str>,
    variants: Vec<Position>,
}

impl Generator {
    fn next(&mut self) -> u8 {
        self.counter = self.counter % 127 + 1;
        self.counter
    }

    fn child(&self, index: usize) -> Position {
        [self.position.as_slice(), &[index]].concat()
    }

    fn at<T>(&mut self, index: usize, generate: impl FnOnce(&mut Self) -> T) -> T {
        self.position.push(index);
        let value = generate(self);
        self.position.pop();
        value
    }

    /// Enters a struct or an enum. `generate` receives the number of enclosing values of that type.
    fn enter<T>(
        &mut self,
        name: &'static str,
        members: Names,
        generate: impl FnOnce(&mut Self, usize) -> T,
    ) -> T {
        let depth = self.ancestors.iter().filter(|ancestor| **ancestor == (name, members)).count();
        let was_recursive = self.is_recursive;
        self.is_recursive |= depth > 0;
        if !self.is_recursive {
            for (index, member) in members.iter().copied().enumerate() {
                self.names.insert(self.child(index), member);
            }
        }
        self.ancestors.push((name, members));
        let value = generate(self, depth);
        self.ancestors.pop();
        self.is_recursive = was_recursive;
        value
    }

    fn elements(&mut self, length: usize) -> Elements<'_> {
        Elements { generator: self, indices: 0..length }
    }

    /// Collections are empty inside a recursive type, which ends the recursion.
    fn collection(&mut self) -> Elements<'_> {
        self.elements(usize::from(!self.is_recursive))
    }
}

macro_rules! scalars {
    ($($method:ident => $visit:ident($value:expr),)*) => {$(
        fn $method<V: Visitor<'static>>(self, visitor: V) -> Result<V::Value, Error> {
            let value: fn(u8) -> _ = $value;
            visitor.$visit(value(self.next()))
        }
    )*};
}

impl Deserializer<'static> for &mut Generator {
    type Error = Error;

    scalars! {
        deserialize_bool => visit_bool(|_| true),
        deserialize_u8 => visit_u8(|n| (1 << 7) | n),
        deserialize_u16 => visit_u16(|n| (1 << 8) | u16::from(n)),
        deserialize_u32 => visit_u32(|n| (1 << 16) | u32::from(n)),
        deserialize_u64 => visit_u64(|n| (1 << 32) | u64::from(n)),
        deserialize_u128 => visit_u128(|n| (1 << 64) | u128::from(n)),
        deserialize_i8 => visit_i8(|n| -n.cast_signed()),
        deserialize_i16 => visit_i16(|n| -(1 << 8) - i16::from(n)),
        deserialize_i32 => visit_i32(|n| -(1 << 16) - i32::from(n)),
        deserialize_i64 => visit_i64(|n| -(1 << 32) - i64::from(n)),
        deserialize_f32 => visit_f32(f32::from),
        deserialize_f64 => visit_f64(f64::from),
        deserialize_char => visit_char(char::from),
        deserialize_string => visit_string(|n| format!("s{n}")),
        deserialize_str => visit_borrowed_str(|n| &*format!("s{n}").leak()),
        // A UUID needs exactly 16 bytes.
        deserialize_byte_buf => visit_byte_buf(|n| vec![n; 16]),
        deserialize_bytes => visit_borrowed_bytes(|n| &*vec![n; 16].leak()),
    }

    serde::forward_to_deserialize_any! { <V: Visitor<'static>> identifier ignored_any }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'static>>(self, _: V) -> Result<V::Value, Error> {
        Err(Error::custom("the type needs a self-describing format"))
    }

    fn deserialize_option<V: Visitor<'static>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.is_recursive { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_unit<V: Visitor<'static>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }

    fn deserialize_unit_struct<V: Visitor<'static>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'static>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'static>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(self.collection())
    }

    fn deserialize_map<V: Visitor<'static>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_map(self.collection())
    }

    fn deserialize_tuple<V: Visitor<'static>>(
        self,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_seq(self.elements(length))
    }

    fn deserialize_tuple_struct<V: Visitor<'static>>(
        self,
        _: &'static str,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_seq(self.elements(length))
    }

    fn deserialize_struct<V: Visitor<'static>>(
        self,
        name: &'static str,
        fields: Names,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.enter(name, fields, |generator, _| visitor.visit_seq(generator.elements(fields.len())))
    }

    fn deserialize_enum<V: Visitor<'static>>(
        self,
        name: &'static str,
        variants: Names,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.enter(name, variants, |generator, depth| {
            let index = if generator.is_recursive {
                // Each level of recursion tries the next variant, until one of them ends it.
                depth.saturating_sub(1)
            } else {
                for index in 0..variants.len() {
                    generator.variants.push(generator.child(index));
                }
                let remainder = generator.target.strip_prefix(generator.position.as_slice());
                remainder.and_then(<[usize]>::first).copied().unwrap_or(0)
            };
            generator.at(index, |generator| visitor.visit_enum(generator))
        })
    }
}

impl EnumAccess<'static> for &mut Generator {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'static>>(self, seed: S) -> Result<(S::Value, Self), Error> {
        let index = u32::try_from(*self.position.last().unwrap()).unwrap();
        Ok((seed.deserialize(U32Deserializer::<Error>::new(index))?, self))
    }
}

impl VariantAccess<'static> for &mut Generator {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'static>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'static>>(
        self,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_seq(self.elements(length))
    }

    fn struct_variant<V: Visitor<'static>>(
        self,
        fields: Names,
        visitor: V,
    ) -> Result<V::Value, Error> {
        // The name of the enum keeps equal field lists of different enums apart.
        let (name, _) = *self.ancestors.last().unwrap();
        self.deserialize_struct(name, fields, visitor)
    }
}

struct Elements<'a> {
    generator: &'a mut Generator,
    indices: std::ops::Range<usize>,
}

impl SeqAccess<'static> for Elements<'_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'static>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        let Some(index) = self.indices.next() else { return Ok(None) };
        self.generator.at(index, |generator| seed.deserialize(generator)).map(Some)
    }
}

impl MapAccess<'static> for Elements<'_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'static>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        self.next_element_seed(seed)
    }

    fn next_value_seed<S: DeserializeSeed<'static>>(&mut self, seed: S) -> Result<S::Value, Error> {
        self.generator.at(1, |generator| seed.deserialize(generator))
    }
}
