//! The schema of a store's database. Columns that are read together share a table. Large or rarely
//! read data, such as structures and inline bodies, has its own table, which keeps scans over items
//! fast.

use posthouse_cluster::sqlite::Migration;

/// The name of the database file in the store's directory and in snapshots.
pub(crate) const DATABASE_FILE: &str = "store.db";

/// The schema migrations. A released migration is never edited, and new ones are only appended.
pub(crate) const MIGRATIONS: &[Migration] = &[
    Migration::Breaking(STEP_1),
    Migration::Breaking(STEP_2),
    Migration::Breaking(STEP_3),
    Migration::Compatible(STEP_4),
    Migration::Compatible(STEP_5),
    Migration::Compatible(STEP_6),
    Migration::Compatible(STEP_7),
    Migration::Compatible(STEP_8),
    Migration::Compatible(STEP_9),
    Migration::Compatible(STEP_10),
];

const STEP_1: &str = "
CREATE TABLE counters (
    name    TEXT PRIMARY KEY,
    value   INTEGER NOT NULL
) WITHOUT ROWID;

CREATE TABLE mailboxes (
    id              INTEGER PRIMARY KEY,
    uuid            BLOB NOT NULL UNIQUE,
    quota_bytes     INTEGER,
    quota_items     INTEGER,
    used_bytes      INTEGER NOT NULL DEFAULT 0,
    used_items      INTEGER NOT NULL DEFAULT 0,
    modseq          INTEGER NOT NULL DEFAULT 0,
    next_validity   INTEGER NOT NULL
);

-- what must outlive a removed mailbox, should one of the same id come again
CREATE TABLE removed_mailboxes (
    uuid            BLOB PRIMARY KEY,
    next_validity   INTEGER NOT NULL,
    modseq          INTEGER NOT NULL
) WITHOUT ROWID;

CREATE TABLE folders (
    id              INTEGER PRIMARY KEY,
    mailbox         INTEGER NOT NULL,
    name            TEXT NOT NULL,
    purpose         INTEGER NOT NULL,
    subscribed      INTEGER NOT NULL,
    uid_validity    INTEGER NOT NULL,
    uid_next        INTEGER NOT NULL DEFAULT 1,
    modseq          INTEGER NOT NULL,
    items           INTEGER NOT NULL DEFAULT 0,
    unseen          INTEGER NOT NULL DEFAULT 0,
    deleted         INTEGER NOT NULL DEFAULT 0,
    size            INTEGER NOT NULL DEFAULT 0,
    -- tombstones with a modseq up to this are forgotten
    horizon         INTEGER NOT NULL DEFAULT 0,
    tombstones      INTEGER NOT NULL DEFAULT 0,
    UNIQUE (mailbox, name)
);

CREATE TABLE items (
    folder      INTEGER NOT NULL,
    uid         INTEGER NOT NULL,
    modseq      INTEGER NOT NULL,
    flags       INTEGER NOT NULL,
    size        INTEGER NOT NULL,
    received    INTEGER NOT NULL,
    sent        INTEGER,
    body        INTEGER NOT NULL,
    keywords    TEXT,
    PRIMARY KEY (folder, uid)
) WITHOUT ROWID;
CREATE INDEX items_by_modseq ON items (folder, modseq);
CREATE INDEX items_unseen ON items (folder, uid) WHERE flags & 1 = 0;
CREATE INDEX items_deleted ON items (folder, uid) WHERE flags & 8 <> 0;

CREATE TABLE tombstones (
    folder      INTEGER NOT NULL,
    modseq      INTEGER NOT NULL,
    first       INTEGER NOT NULL,
    last        INTEGER NOT NULL,
    PRIMARY KEY (folder, modseq, first)
) WITHOUT ROWID;

CREATE TABLE bodies (
    id          INTEGER PRIMARY KEY,
    hash        BLOB NOT NULL UNIQUE,
    size        INTEGER NOT NULL,
    refs        INTEGER NOT NULL,
    inline      INTEGER NOT NULL
);
CREATE TABLE structures (
    body        INTEGER PRIMARY KEY,
    bytes       BLOB NOT NULL
);
CREATE TABLE small_bodies (
    body        INTEGER PRIMARY KEY,
    bytes       BLOB NOT NULL
);
-- who may read a body, and through how many items
CREATE TABLE mailbox_bodies (
    body        INTEGER NOT NULL,
    mailbox     INTEGER NOT NULL,
    refs        INTEGER NOT NULL,
    PRIMARY KEY (body, mailbox)
) WITHOUT ROWID;

CREATE TABLE spool (
    id          INTEGER PRIMARY KEY,
    accepted    INTEGER NOT NULL,
    due         INTEGER NOT NULL,
    body        INTEGER NOT NULL,
    envelope    BLOB NOT NULL,
    recipients  BLOB NOT NULL
);
CREATE INDEX spool_by_due ON spool (due);

CREATE TABLE requests (
    number      INTEGER PRIMARY KEY,
    id          BLOB NOT NULL UNIQUE,
    answer      BLOB NOT NULL
);
";

/// Adds mailbox moves between stores.
const STEP_2: &str = "
ALTER TABLE mailboxes ADD COLUMN frozen INTEGER NOT NULL DEFAULT 0;
-- the mailbox that a request was about, if it was one
ALTER TABLE requests ADD COLUMN mailbox BLOB;

CREATE TABLE departures (
    id          BLOB PRIMARY KEY,
    mailbox     BLOB NOT NULL,
    target      INTEGER NOT NULL,
    state       INTEGER NOT NULL,
    changed     INTEGER NOT NULL
) WITHOUT ROWID;
CREATE INDEX departures_by_mailbox ON departures (mailbox, state);

CREATE TABLE arrivals (
    id          BLOB PRIMARY KEY,
    mailbox     BLOB NOT NULL,
    source      INTEGER NOT NULL,
    state       INTEGER NOT NULL,
    changed     INTEGER NOT NULL,
    -- number of the last portion
    step        INTEGER NOT NULL DEFAULT 0,
    answers     INTEGER NOT NULL DEFAULT 0
) WITHOUT ROWID;
CREATE INDEX arrivals_by_mailbox ON arrivals (mailbox, state);

-- up to where a folder of an arriving mailbox has come
CREATE TABLE arriving_folders (
    folder          INTEGER PRIMARY KEY,
    modseq          INTEGER NOT NULL DEFAULT 0,
    uid             INTEGER NOT NULL DEFAULT 0,
    buried_modseq   INTEGER NOT NULL DEFAULT 0,
    buried_uid      INTEGER NOT NULL DEFAULT 0
);
";

/// Adds the deduplication of deliveries.
const STEP_3: &str = "
ALTER TABLE spool ADD COLUMN delivery BLOB;

-- an empty mailbox: what went into the spool
CREATE TABLE deliveries (
    mailbox     BLOB NOT NULL,
    delivery    BLOB NOT NULL,
    day         INTEGER NOT NULL,
    PRIMARY KEY (mailbox, delivery)
) WITHOUT ROWID;
CREATE INDEX deliveries_by_day ON deliveries (day);

-- days on which there were deliveries, by the time of the commands
CREATE TABLE days (
    day         INTEGER PRIMARY KEY,
    date        INTEGER NOT NULL
);
";

/// Adds an index that lists the keywords in use without scanning all items.
const STEP_4: &str = "
CREATE INDEX items_by_keywords ON items (folder, keywords) WHERE keywords IS NOT NULL;
";

/// Adds events, tasks, notes and contacts.
const STEP_5: &str = "
-- one row for each name in a folder; removed ones stay until the horizon of the folder passes them
CREATE TABLE objects (
    id          INTEGER PRIMARY KEY,
    folder      INTEGER NOT NULL,
    name        TEXT NOT NULL,
    -- the item that is the present version; 0: removed
    uid         INTEGER NOT NULL,
    ident       TEXT NOT NULL,
    kind        INTEGER NOT NULL,
    first       INTEGER NOT NULL,
    last        INTEGER NOT NULL,
    flags       INTEGER NOT NULL,
    born        INTEGER NOT NULL,
    modseq      INTEGER NOT NULL,
    schedule    INTEGER NOT NULL,
    -- devices that the first and the present version came from
    made_by     INTEGER,
    changed_by  INTEGER
);
CREATE UNIQUE INDEX objects_by_name ON objects (folder, name);
CREATE INDEX objects_by_modseq ON objects (folder, modseq);
CREATE INDEX objects_by_time ON objects (folder, last, first, uid) WHERE uid > 0;
CREATE UNIQUE INDEX objects_by_ident ON objects (folder, ident) WHERE uid > 0;
CREATE INDEX objects_by_uid ON objects (folder, uid) WHERE uid > 0;

-- an empty viewer: for everybody
CREATE TABLE properties (
    folder      INTEGER NOT NULL,
    viewer      BLOB NOT NULL,
    name        TEXT NOT NULL,
    value       TEXT NOT NULL,
    PRIMARY KEY (folder, viewer, name)
) WITHOUT ROWID;
";

/// Adds emails, threads, uploads and submissions. The tables stay empty until all replicas support
/// them.
const STEP_6: &str = "
CREATE TABLE email_mailboxes (
    mailbox         INTEGER PRIMARY KEY,
    next_id         INTEGER NOT NULL,
    state           INTEGER NOT NULL,
    horizon         INTEGER NOT NULL,
    folders_state   INTEGER NOT NULL,
    folders_horizon INTEGER NOT NULL,
    logged          INTEGER NOT NULL
);

CREATE TABLE email_folders (
    mailbox         INTEGER NOT NULL,
    folder          INTEGER NOT NULL,
    label           TEXT NOT NULL DEFAULT '',
    born            INTEGER NOT NULL,
    named           INTEGER NOT NULL DEFAULT 0,
    counted         INTEGER NOT NULL,
    gone            INTEGER NOT NULL DEFAULT 0,
    emails          INTEGER NOT NULL DEFAULT 0,
    unread          INTEGER NOT NULL DEFAULT 0,
    threads         INTEGER NOT NULL DEFAULT 0,
    unread_threads  INTEGER NOT NULL DEFAULT 0,
    numbered        INTEGER NOT NULL DEFAULT 0,
    low             INTEGER NOT NULL DEFAULT 1,
    high            INTEGER NOT NULL DEFAULT 0,
    PRIMARY KEY (mailbox, folder)
) WITHOUT ROWID;

CREATE TABLE emails (
    mailbox     INTEGER NOT NULL,
    id          INTEGER NOT NULL,
    thread      INTEGER NOT NULL,
    folder      INTEGER NOT NULL,
    uid         INTEGER NOT NULL,
    -- since when it is this item
    modseq      INTEGER NOT NULL,
    attachment  INTEGER NOT NULL,
    -- the rest as the item has it
    flags       INTEGER NOT NULL,
    size        INTEGER NOT NULL,
    received    INTEGER NOT NULL,
    sent        INTEGER,
    body        INTEGER NOT NULL,
    keywords    TEXT,
    PRIMARY KEY (mailbox, id)
) WITHOUT ROWID;
CREATE UNIQUE INDEX emails_by_uid ON emails (folder, uid);
CREATE INDEX emails_by_time ON emails (folder, received, id, thread, flags);
CREATE INDEX emails_by_thread ON emails (mailbox, thread, folder, flags);
CREATE INDEX emails_by_body ON emails (mailbox, body);
CREATE INDEX emails_by_modseq ON emails (folder, modseq, uid);

CREATE TABLE email_gists (
    mailbox     INTEGER NOT NULL,
    id          INTEGER NOT NULL,
    bytes       BLOB NOT NULL,
    PRIMARY KEY (mailbox, id)
) WITHOUT ROWID;

CREATE TABLE email_links (
    mailbox     INTEGER NOT NULL,
    link        INTEGER NOT NULL,
    id          INTEGER NOT NULL,
    thread      INTEGER NOT NULL,
    PRIMARY KEY (mailbox, link, id)
) WITHOUT ROWID;

-- from which folder an email came and to which it went; 0: none
CREATE TABLE email_events (
    mailbox     INTEGER NOT NULL,
    modseq      INTEGER NOT NULL,
    id          INTEGER NOT NULL,
    thread      INTEGER NOT NULL,
    came        INTEGER NOT NULL,
    went        INTEGER NOT NULL,
    at          INTEGER NOT NULL,
    PRIMARY KEY (mailbox, modseq, id)
) WITHOUT ROWID;

CREATE TABLE uploads (
    mailbox     INTEGER NOT NULL,
    body        INTEGER NOT NULL,
    at          INTEGER NOT NULL,
    PRIMARY KEY (mailbox, body)
) WITHOUT ROWID;
CREATE INDEX uploads_by_time ON uploads (at);

-- messages that users have handed in; body and parcel (envelope and recipients) only while one is held
CREATE TABLE submissions (
    made        INTEGER PRIMARY KEY,
    changed     INTEGER NOT NULL,
    id          BLOB NOT NULL UNIQUE,
    owner       BLOB NOT NULL,
    key         BLOB NOT NULL,
    sender      TEXT NOT NULL,
    status      INTEGER NOT NULL,
    forgotten   INTEGER NOT NULL DEFAULT 0,
    send_at     INTEGER NOT NULL,
    ended       INTEGER,
    body        INTEGER,
    deed        TEXT NOT NULL,
    note        TEXT NOT NULL,
    parcel      BLOB
);
CREATE INDEX submissions_by_owner ON submissions (owner, key);
CREATE INDEX submissions_held ON submissions (send_at) WHERE status = 0;
CREATE INDEX submissions_ended ON submissions (ended) WHERE ended IS NOT NULL;
";

/// Adds recoverable items and the audit log. They stay empty until all replicas support them.
const STEP_7: &str = "
-- the folders that bins consist of
CREATE INDEX sacks ON folders (mailbox) WHERE purpose = 11;

CREATE TABLE trail (
    mailbox     INTEGER NOT NULL,
    -- of its last line
    number      INTEGER NOT NULL,
    at          INTEGER NOT NULL,
    bytes       BLOB NOT NULL
);
CREATE UNIQUE INDEX trail_by_number ON trail (mailbox, number);
CREATE INDEX trail_by_time ON trail (mailbox, at, number);
";

/// Adds the earlier versions of objects. The table stays empty until all replicas support it.
const STEP_8: &str = "
CREATE TABLE object_versions (
    mailbox     INTEGER NOT NULL,
    object      INTEGER NOT NULL,
    modseq      INTEGER NOT NULL,
    schedule    INTEGER NOT NULL,
    flags       INTEGER NOT NULL,
    changed_by  INTEGER,
    stored      INTEGER NOT NULL,
    replaced    INTEGER NOT NULL,
    size        INTEGER NOT NULL,
    body        INTEGER NOT NULL,
    PRIMARY KEY (mailbox, object, modseq)
) WITHOUT ROWID;
CREATE INDEX object_versions_by_time ON object_versions (replaced);
";

/// Adds [`crate::EditedDraft`]. The table stays empty until all replicas support it.
const STEP_9: &str = "
CREATE TABLE edited_drafts (
    folder          INTEGER NOT NULL,
    latest          INTEGER NOT NULL,
    first           INTEGER NOT NULL,
    intermediate    BLOB NOT NULL,
    created         INTEGER NOT NULL,
    edited          INTEGER NOT NULL,
    PRIMARY KEY (folder, latest),
    UNIQUE (folder, first)
) WITHOUT ROWID;
";

/// Adds [`crate::DocumentRow`]. The tables stay empty until all replicas support them.
const STEP_10: &str = "
CREATE TABLE documents (
    mailbox         INTEGER NOT NULL,
    space           TEXT NOT NULL,
    key             BLOB NOT NULL,
    version         INTEGER NOT NULL,
    written         INTEGER NOT NULL,
    expires         INTEGER,
    has_predecessor INTEGER NOT NULL,
    value           TEXT
);
CREATE UNIQUE INDEX documents_by_key ON documents (mailbox, space, key);
CREATE INDEX documents_by_version ON documents (mailbox, version);
CREATE INDEX documents_by_space ON documents (space, key);
CREATE INDEX documents_by_expiry ON documents (mailbox, space, expires) WHERE expires IS NOT NULL;

-- a document counts as its value and 256 bytes, and a tombstone as nothing
CREATE TABLE document_usage (
    mailbox     INTEGER NOT NULL,
    space       TEXT NOT NULL,
    bytes       INTEGER NOT NULL,
    PRIMARY KEY (mailbox, space)
) WITHOUT ROWID;
CREATE TRIGGER document_added AFTER INSERT ON documents BEGIN
    INSERT INTO document_usage VALUES
        (new.mailbox, new.space, coalesce(length(CAST(new.value AS BLOB)) + 256, 0))
        ON CONFLICT (mailbox, space) DO UPDATE SET bytes = bytes + excluded.bytes;
END;
CREATE TRIGGER document_changed AFTER UPDATE OF value ON documents BEGIN
    UPDATE document_usage SET bytes = bytes + coalesce(length(CAST(new.value AS BLOB)) + 256, 0)
        - coalesce(length(CAST(old.value AS BLOB)) + 256, 0)
        WHERE mailbox = old.mailbox AND space = old.space;
END;
CREATE TRIGGER document_removed AFTER DELETE ON documents BEGIN
    UPDATE document_usage SET bytes = bytes - coalesce(length(CAST(old.value AS BLOB)) + 256, 0)
        WHERE mailbox = old.mailbox AND space = old.space;
END;
";
