//! Folders, messages, conversations and blobs (RFC 8621).

use crate::serve::Area;

pub(crate) const AREA: Area = Area {
    capabilities: |_| Vec::new(),
    of_account: |_, _, _| Vec::new(),
    methods: &[],
    states: |_, _, _, _| Box::pin(async { Ok(Vec::new()) }),
    routes: |routes| routes,
};
