//! A compact list of serialised items. A large directory is held once in this form and decoded one
//! entry at a time.

use std::marker::PhantomData;

use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// The size of one chunk. Chunks are never reallocated, so growth needs no second copy, and they
/// can be freed individually.
const CHUNK_BYTES: usize = 256 << 10;

/// An append-only list whose items are stored serialised with postcard.
pub struct PackedList<T> {
    chunks: Vec<Vec<u8>>,
    /// The chunk index, start offset and end offset of each item.
    locations: Vec<(u32, u32, u32)>,
    marker: PhantomData<fn() -> T>,
}

impl<T> Default for PackedList<T> {
    fn default() -> Self {
        Self { chunks: Vec::new(), locations: Vec::new(), marker: PhantomData }
    }
}

impl<T> std::fmt::Debug for PackedList<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Spool({})", self.locations.len())
    }
}

/// An item cannot be serialised, or is larger than 4 GiB.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("an entry is too large")]
pub struct TooLargeError;

impl<T> PackedList<T> {
    pub fn len(&self) -> usize {
        self.locations.len()
    }

    pub fn is_empty(&self) -> bool {
        self.locations.is_empty()
    }

    fn packed(&self, index: usize) -> Option<&[u8]> {
        let (chunk, from, to) = *self.locations.get(index)?;
        self.chunks.get(chunk as usize)?.get(from as usize..to as usize)
    }

    /// Decodes only the leading fields of an item, borrowing from the list.
    pub fn header<'a, H: Deserialize<'a>>(&'a self, index: usize) -> Option<H> {
        postcard::take_from_bytes(self.packed(index)?).ok().map(|(head, _)| head)
    }
}

impl<T: Serialize> PackedList<T> {
    /// Appends an item.
    ///
    /// # Errors
    /// Returns [`TooLargeError`] and leaves the item out if it cannot be stored.
    pub fn push(&mut self, item: &T) -> Result<(), TooLargeError> {
        let packed = postcard::to_vec(item).map_err(|_| TooLargeError)?;
        let fits = |chunk: &&mut Vec<u8>| chunk.len() + packed.len() <= chunk.capacity();
        if self.chunks.last_mut().filter(fits).is_none() {
            self.chunks.push(Vec::with_capacity(CHUNK_BYTES.max(packed.len())));
        }
        let index = self.chunks.len() - 1;
        let Some(chunk) = self.chunks.last_mut() else { return Err(TooLargeError) };
        let number = |n: usize| u32::try_from(n).map_err(|_| TooLargeError);
        let location = (number(index)?, number(chunk.len())?, number(chunk.len() + packed.len())?);
        chunk.extend_from_slice(&packed);
        self.locations.push(location);
        Ok(())
    }
}

impl<T: DeserializeOwned> PackedList<T> {
    pub fn get(&self, index: usize) -> Option<T> {
        postcard::from_bytes(self.packed(index)?).ok()
    }

    /// Decodes the items in order.
    pub fn iter(&self) -> impl Iterator<Item = T> {
        (0..self.len()).filter_map(|index| self.get(index))
    }

    /// Decodes the items in order, freeing each chunk once it is consumed.
    pub fn drain(mut self) -> impl Iterator<Item = T> {
        let mut chunk = 0;
        (0..self.len()).filter_map(move |index| {
            let current = self.locations.get(index)?.0 as usize;
            for consumed in self.chunks.get_mut(chunk..current).into_iter().flatten() {
                *consumed = Vec::new();
            }
            chunk = current;
            self.get(index)
        })
    }
}

impl<T: Serialize> FromIterator<T> for PackedList<T> {
    /// Skips items that are too large.
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        let mut list = Self::default();
        for item in items {
            let _ = list.push(&item);
        }
        list
    }
}

#[cfg(test)]
mod tests {
    use posthouse_directory::{Person, ResourceInfo};

    use super::*;
    use crate::mapped::{
        EntryHeader, EntryHeaderKind, MailAttributes, MappedEntry, MappedKind, MappedUser,
        MemberRef,
    };

    fn entry(kind: MappedKind) -> MappedEntry {
        MappedEntry {
            key: vec![0, 200, 7],
            dn: "CN=Anna Groß".into(),
            kind,
            display_name: "Anna".into(),
            addresses: vec!["anna@x.test".into()],
            proxy_addresses: Default::default(),
            mail: MailAttributes { hidden: true, ..MailAttributes::default() },
            changed: None,
            keys: Vec::new(),
        }
    }

    #[test]
    fn header_of_every_kind_is_decoded_from_the_packed_form() {
        let user =
            MappedUser { account_name: "anna".into(), disabled: true, ..MappedUser::default() };
        let members = vec![MemberRef::Login("ben".into())];
        let person = Person { given_name: "Anna".into(), ..Person::default() };
        let info = ResourceInfo::default();
        for (kind, head) in [
            (MappedKind::User(user), EntryHeaderKind::User("anna")),
            (MappedKind::Group { name: "staff".into(), members }, EntryHeaderKind::Group("staff")),
            (MappedKind::Contact(person), EntryHeaderKind::Contact("Anna")),
            (
                MappedKind::Resource { name: "room".into(), info, disabled: false },
                EntryHeaderKind::Resource("room"),
            ),
        ] {
            let entry = entry(kind);
            let list: PackedList<MappedEntry> = [entry.clone()].into_iter().collect();
            let want = EntryHeader { key: &[0, 200, 7], dn: "CN=Anna Groß", kind: head };
            assert_eq!(list.header::<EntryHeader<'_>>(0), Some(want));
            assert_eq!(list.get(0), Some(entry));
        }
    }

    #[test]
    fn order_is_preserved_across_chunks() {
        let texts = |n: usize| (0..n).map(|n| "x".repeat(n * 1_000)).collect::<Vec<_>>();
        let mut all = texts(60);
        all.push("y".repeat(2 * CHUNK_BYTES));
        all.extend(texts(3));
        let list: PackedList<String> = all.iter().cloned().collect();
        assert!(list.chunks.len() > 5 && list.len() == all.len());
        assert_eq!(list.iter().collect::<Vec<_>>(), all);
        assert_eq!(list.drain().collect::<Vec<_>>(), all);
    }
}
