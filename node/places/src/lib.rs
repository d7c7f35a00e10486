//! Places where files lie: a folder, an SMB or NFS share, S3 storage. Knows nothing of mail.
#![forbid(unsafe_code)]
