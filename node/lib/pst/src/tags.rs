//! The properties (MS-OXPROPS) that are not another name for a field of an item. Those that are
//! come from the table in [`posthouse_exchange::mapi`], which EWS shares.

use posthouse_exchange::mapi::{
    PropertyName::{self, Id, Tag},
    PropertySet::{Address, Appointment, Meeting, Task},
};

// Folders and the message store
pub(crate) const DISPLAY_NAME: PropertyName = Tag(0x3001);
pub(crate) const IS_HIDDEN: PropertyName = Tag(0x10F4);
pub(crate) const TOP_FOLDER: PropertyName = Tag(0x35E0);
pub(crate) const TRASH_FOLDER: PropertyName = Tag(0x35E3);
pub(crate) const SENT_FOLDER: PropertyName = Tag(0x35E4);
pub(crate) const CALENDAR_FOLDER: PropertyName = Tag(0x36D0);
pub(crate) const CONTENT_COUNT: PropertyName = Tag(0x3602);

// All items
pub(crate) const SEARCH_KEY: PropertyName = Tag(0x300B);
pub(crate) const RTF: PropertyName = Tag(0x1009);
pub(crate) const HTML: PropertyName = Tag(0x1013);
pub(crate) const INTERNET_CODE_PAGE: PropertyName = Tag(0x3FDE);
pub(crate) const MESSAGE_CODE_PAGE: PropertyName = Tag(0x3FFD);

// Mail
pub(crate) const REPLY_RECIPIENTS: PropertyName = Tag(0x004F);
pub(crate) const REPORT_TEXT: PropertyName = Tag(0x1001);
pub(crate) const REPORT_DIAGNOSTICS: PropertyName = Tag(0x0C1B);

// Recipients
pub(crate) const RECIPIENT_TYPE: PropertyName = Tag(0x0C15);
pub(crate) const RECIPIENT_FLAGS: PropertyName = Tag(0x5FFD);
pub(crate) const RECIPIENT_RESPONSE: PropertyName = Tag(0x5FFF);
pub(crate) const ROW_ID: PropertyName = Tag(0x67F2);

// Attachments
pub(crate) const ATTACHMENT_DATA: PropertyName = Tag(0x3701);
pub(crate) const ATTACHMENT_SHORT_NAME: PropertyName = Tag(0x3704);
pub(crate) const ATTACHMENT_METHOD: PropertyName = Tag(0x3705);
pub(crate) const ATTACHMENT_NAME: PropertyName = Tag(0x3707);
pub(crate) const ATTACHMENT_PATH: PropertyName = Tag(0x370D);
pub(crate) const ATTACHMENT_MEDIA_TYPE: PropertyName = Tag(0x370E);
pub(crate) const ATTACHMENT_CONTENT_ID: PropertyName = Tag(0x3712);
pub(crate) const ATTACHMENT_CONTENT_LOCATION: PropertyName = Tag(0x3713);
pub(crate) const ATTACHMENT_EXCEPTION_START: PropertyName = Tag(0x7FFB);
pub(crate) const ATTACHMENT_FLAGS: PropertyName = Tag(0x7FFD);
pub(crate) const IS_CONTACT_PHOTO: PropertyName = Tag(0x7FFF);

// Appointments and meeting messages
pub(crate) const IS_RESPONSE_REQUESTED: PropertyName = Tag(0x0063);
pub(crate) const APPOINTMENT_RECURRENCE: PropertyName = Id(Appointment, 0x8216);
pub(crate) const INTENDED_BUSY_STATUS: PropertyName = Id(Appointment, 0x8224);
pub(crate) const ORIGINAL_START: PropertyName = Id(Appointment, 0x8228);
pub(crate) const TIME_ZONE_STRUCT: PropertyName = Id(Appointment, 0x8233);
pub(crate) const PROPOSED_START: PropertyName = Id(Appointment, 0x8250);
pub(crate) const PROPOSED_END: PropertyName = Id(Appointment, 0x8251);
pub(crate) const IS_COUNTER_PROPOSAL: PropertyName = Id(Appointment, 0x8257);
pub(crate) const START_TIME_ZONE: PropertyName = Id(Appointment, 0x825E);
pub(crate) const RECURRENCE_TIME_ZONE: PropertyName = Id(Appointment, 0x8260);
pub(crate) const MEETING_LOCATION: PropertyName = Id(Meeting, 0x0002);

// Contacts and contact groups
pub(crate) const GROUP_NAME: PropertyName = Id(Address, 0x8053);
pub(crate) const GROUP_ONE_OFF_MEMBERS: PropertyName = Id(Address, 0x8054);
pub(crate) const GROUP_MEMBERS: PropertyName = Id(Address, 0x8055);
pub(crate) const GROUP_STREAM: PropertyName = Id(Address, 0x8064);
pub(crate) const LOCAL_BIRTHDAY: PropertyName = Id(Address, 0x80DE);
pub(crate) const LOCAL_ANNIVERSARY: PropertyName = Id(Address, 0x80DF);

// Tasks
pub(crate) const IS_LAST_OCCURRENCE: PropertyName = Id(Task, 0x8109);
pub(crate) const TASK_RECURRENCE: PropertyName = Id(Task, 0x8116);
