//! Presents the real ids of one user to every operation in the name of another.

use std::collections::{BTreeSet, HashMap};

use futures_util::StreamExt;
use posthouse_directory::{Change, Delegate, DocumentSpace, Share, ShareAccess};
use posthouse_filter::rules::out_of_office;
use posthouse_items::Class;
use posthouse_net::xml::Element;

use self::Access::{Nothing, OtherFolder, Read, Write};
use crate::support::{Descendants, TestServer, TestUser, envelope, parse_response};

/// What Ben may do in Anna's mailbox, in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
enum Access {
    Nothing,
    /// He manages a folder that no row names, and sees the free/busy times of her calendar.
    OtherFolder,
    /// He is her delegate and reads all folders.
    Read,
    Write,
}

/// The operations that take no id, or only an address whose data the address list publishes.
const WITHOUT_ID: &str = "GetAppManifests GetAppMarketplaceUrl GetMailTips GetRoomLists GetRooms \
    GetServerTimeZones GetServiceConfiguration GetUserAvailabilityRequest GetUserPhoto";
const REFUSALS: &str = "ErrorAccessDenied ErrorFolderNotFound ErrorToFolderNotFound \
    ErrorItemNotFound ErrorSubscriptionNotFound ErrorInvalidSyncStateData ErrorInvalidWatermark";

/// The greatest access with which Ben is refused, the ids that replace `ID` in turn, and the request.
/// `{name}` is the id of one of Anna's [`FIXTURES`], `[name]` that of the caller's own, and `#` a
/// number that is unique to the request. See [`id_element`] for the list of ids.
#[rustfmt::skip]
const ROWS: &[(Access, &str, &str)] = &[
    (Nothing, "@msgfolderroot @root @outbox", "<GetFolder><FolderIds>ID</FolderIds></GetFolder>"),
    (OtherFolder, "folder calendar @inbox @calendar", "<GetFolder><FolderIds>ID</FolderIds></GetFolder>"),
    (Nothing, "@msgfolderroot", "<FindFolder Traversal='Deep'><ParentFolderIds>ID</ParentFolderIds></FindFolder>"),
    (OtherFolder, "folder", "<FindFolder Traversal='Deep'><ParentFolderIds>ID</ParentFolderIds></FindFolder>"),
    (Write, "folder @msgfolderroot", "<CreateFolder><ParentFolderId>ID</ParentFolderId><Folders><t:Folder><t:DisplayName>New #</t:DisplayName></t:Folder></Folders></CreateFolder>"),
    (Write, "@msgfolderroot", "<CreateFolder><ParentFolderId>ID</ParentFolderId><Folders><t:CalendarFolder><t:DisplayName>New #</t:DisplayName></t:CalendarFolder></Folders></CreateFolder>"),
    (Write, "folder", RENAME),
    // A reader may give a calendar a name that only he sees.
    (OtherFolder, "calendar", RENAME),
    (Write, "folder calendar", "<UpdateFolder><FolderChanges><t:FolderChange>ID<t:Updates><t:SetFolderField><t:FieldURI FieldURI='folder:PermissionSet'/><t:Folder><t:PermissionSet><t:Permissions><t:Permission><t:UserId><t:PrimarySmtpAddress>ben@example.test</t:PrimarySmtpAddress></t:UserId><t:PermissionLevel>Owner</t:PermissionLevel></t:Permission></t:Permissions></t:PermissionSet></t:Folder></t:SetFolderField></t:Updates></t:FolderChange></FolderChanges></UpdateFolder>"),
    (Read, "folder calendar @root", "<UpdateFolder><FolderChanges><t:FolderChange>ID<t:Updates><t:DeleteFolderField><t:ExtendedFieldURI PropertyTag='0x7001' PropertyType='String'/></t:DeleteFolderField></t:Updates></t:FolderChange></FolderChanges></UpdateFolder>"),
    (Write, "folder calendar", "<DeleteFolder DeleteType='HardDelete'><FolderIds>ID</FolderIds></DeleteFolder>"),
    (Write, "folder", "<MoveFolder><ToFolderId><t:DistinguishedFolderId Id='inbox'><t:Mailbox><t:EmailAddress>anna@example.test</t:EmailAddress></t:Mailbox></t:DistinguishedFolderId></ToFolderId><FolderIds>ID</FolderIds></MoveFolder>"),
    (OtherFolder, "@inbox", "<MoveFolder><ToFolderId>ID</ToFolderId><FolderIds><t:FolderId Id='[folder]'/></FolderIds></MoveFolder>"),
    (OtherFolder, "folder", "<CopyFolder><ToFolderId><t:DistinguishedFolderId Id='inbox'/></ToFolderId><FolderIds>ID</FolderIds></CopyFolder>"),
    (Write, "@inbox", "<CopyFolder><ToFolderId>ID</ToFolderId><FolderIds><t:FolderId Id='[folder]'/></FolderIds></CopyFolder>"),
    (Read, "folder book", "<EmptyFolder DeleteType='HardDelete'><FolderIds>ID</FolderIds></EmptyFolder>"),
    (Nothing, "@msgfolderroot", "<SyncFolderHierarchy><SyncFolderId>ID</SyncFolderId></SyncFolderHierarchy>"),
    (Write, "", "<SyncFolderHierarchy><SyncState>{hierarchy_state}</SyncState></SyncFolderHierarchy>"),
    (OtherFolder, "folder @inbox @calendar @contacts @tasks", "<SyncFolderItems><SyncFolderId>ID</SyncFolderId></SyncFolderItems>"),
    (OtherFolder, "@inbox", "<SyncFolderItems><SyncFolderId>ID</SyncFolderId><SyncState>{item_state}</SyncState></SyncFolderItems>"),
    (Write, "", "<SyncFolderItems><SyncFolderId><t:DistinguishedFolderId Id='inbox'/></SyncFolderId><SyncState>{item_state}</SyncState></SyncFolderItems>"),
    (OtherFolder, "folder @inbox @contacts", "<FindItem><ParentFolderIds>ID</ParentFolderIds></FindItem>"),
    (OtherFolder, "@calendar", "<FindItem><CalendarView StartDate='2097-03-01T00:00:00Z' EndDate='2097-03-26T00:00:00Z'/><ParentFolderIds>ID</ParentFolderIds></FindItem>"),
    (Read, "folder @inbox", "<MarkAllItemsAsRead><ReadFlag>true</ReadFlag><FolderIds>ID</FolderIds></MarkAllItemsAsRead>"),

    (OtherFolder, "message draft invitation event occurrence nth master contact group task note", "<GetItem><ItemShape><t:BaseShape>AllProperties</t:BaseShape></ItemShape><ItemIds>ID</ItemIds></GetItem>"),
    (Read, "folder @drafts", "<CreateItem MessageDisposition='SaveOnly'><SavedItemFolderId>ID</SavedItemFolderId><Items><t:Message/></Items></CreateItem>"),
    (Read, "@sentitems", "<CreateItem MessageDisposition='SendAndSaveCopy'><SavedItemFolderId>ID</SavedItemFolderId><Items><t:Message>TO</t:Message></Items></CreateItem>"),
    (Read, "calendar @calendar", "<CreateItem><SavedItemFolderId>ID</SavedItemFolderId><Items><t:CalendarItem>HOUR</t:CalendarItem></Items></CreateItem>"),
    (Read, "@contacts", "<CreateItem><SavedItemFolderId>ID</SavedItemFolderId><Items><t:Contact/><t:DistributionList/></Items></CreateItem>"),
    (Read, "@tasks", "<CreateItem><SavedItemFolderId>ID</SavedItemFolderId><Items><t:Task/></Items></CreateItem>"),
    (OtherFolder, "^message", "<CreateItem MessageDisposition='SendOnly'><Items><t:ReplyToItem>ID</t:ReplyToItem><t:ReplyAllToItem>ID</t:ReplyAllToItem><t:ForwardItem>TOID</t:ForwardItem></Items></CreateItem>"),
    (Read, "^message", "<CreateItem><Items><t:SuppressReadReceipt>ID</t:SuppressReadReceipt></Items></CreateItem>"),
    (Read, "^invitation ^accepted", "<CreateItem><Items><t:TentativelyAcceptItem>ID</t:TentativelyAcceptItem><t:AcceptItem>ID</t:AcceptItem><t:DeclineItem>ID</t:DeclineItem></Items></CreateItem>"),
    (Read, "^cancellation ^accepted", "<CreateItem><Items><t:RemoveItem>ID</t:RemoveItem></Items></CreateItem>"),
    (Read, "^event ^occurrence", "<CreateItem><Items><t:CancelCalendarItem>ID</t:CancelCalendarItem></Items></CreateItem>"),
    (Write, "^private", "<CreateItem><Items><t:CancelCalendarItem>ID</t:CancelCalendarItem></Items></CreateItem>"),
    (OtherFolder, "contact group", "<CreateItem><Items><t:DistributionList><t:Members><t:Member><t:Mailbox>ID</t:Mailbox></t:Member></t:Members></t:DistributionList></Items></CreateItem>"),
    (OtherFolder, "contact", "<UpdateItem><ItemChanges><t:ItemChange><t:ItemId Id='[group]'/><t:Updates><t:AppendToItemField><t:FieldURI FieldURI='distributionlist:Members'/><t:DistributionList><t:Members><t:Member><t:Mailbox>ID</t:Mailbox></t:Member></t:Members></t:DistributionList></t:AppendToItemField></t:Updates></t:ItemChange></ItemChanges></UpdateItem>"),
    (Read, "message draft event occurrence nth master contact group task note", CATEGORIZE),
    (Write, "private", CATEGORIZE),
    (Read, "draft", "<UpdateItem MessageDisposition='SendOnly'><ItemChanges><t:ItemChange>ID<t:Updates/></t:ItemChange></ItemChanges></UpdateItem>"),
    (Read, "@sentitems", "<UpdateItem MessageDisposition='SendAndSaveCopy'><SavedItemFolderId>ID</SavedItemFolderId><ItemChanges><t:ItemChange><t:ItemId Id='[draft]'/><t:Updates/></t:ItemChange></ItemChanges></UpdateItem>"),
    (Read, "message event occurrence nth master contact task", "<DeleteItem DeleteType='MoveToDeletedItems'><ItemIds>ID</ItemIds></DeleteItem>"),
    (Write, "private", "<DeleteItem DeleteType='HardDelete'><ItemIds>ID</ItemIds></DeleteItem>"),
    (Read, "message event contact", "<MoveItem><ToFolderId><t:DistinguishedFolderId Id='deleteditems'/></ToFolderId><ItemIds>ID</ItemIds></MoveItem>"),
    (Write, "private", "<MoveItem><ToFolderId><t:FolderId Id='{calendar}'/></ToFolderId><ItemIds>ID</ItemIds></MoveItem>"),
    (Read, "folder @drafts", "<MoveItem><ToFolderId>ID</ToFolderId><ItemIds><t:ItemId Id='[message]'/></ItemIds></MoveItem>"),
    (OtherFolder, "calendar", "<MoveItem><ToFolderId>ID</ToFolderId><ItemIds><t:ItemId Id='[event]'/></ItemIds></MoveItem>"),
    (OtherFolder, "message", "<CopyItem><ToFolderId><t:DistinguishedFolderId Id='drafts'/></ToFolderId><ItemIds>ID</ItemIds></CopyItem>"),
    (OtherFolder, "event master", "<CopyItem><ToFolderId><t:DistinguishedFolderId Id='calendar'/></ToFolderId><ItemIds>ID</ItemIds></CopyItem>"),
    (Write, "private", "<CopyItem><ToFolderId><t:DistinguishedFolderId Id='calendar'/></ToFolderId><ItemIds>ID</ItemIds></CopyItem>"),
    (Read, "folder", "<CopyItem><ToFolderId>ID</ToFolderId><ItemIds><t:ItemId Id='[message]'/></ItemIds></CopyItem>"),
    (Read, "@calendar", "<CopyItem><ToFolderId>ID</ToFolderId><ItemIds><t:ItemId Id='[event]'/></ItemIds></CopyItem>"),
    (Read, "draft", "<SendItem SaveItemToFolder='false'><ItemIds>ID</ItemIds></SendItem>"),
    (Read, "@sentitems", "<SendItem SaveItemToFolder='true'><ItemIds><t:ItemId Id='[draft]'/></ItemIds><SavedItemFolderId>ID</SavedItemFolderId></SendItem>"),
    (Read, "message", "<MarkAsJunk IsJunk='true' MoveItem='true'><ItemIds>ID</ItemIds></MarkAsJunk>"),
    (OtherFolder, "file attached_message photo", "<GetAttachment><AttachmentIds>ID</AttachmentIds></GetAttachment>"),
    (Read, "", "<CreateAttachment><ParentItemId Id='{draft}'/><Attachments>FILE</Attachments></CreateAttachment>"),
    (Read, "", "<CreateAttachment><ParentItemId Id='{contact}'/><Attachments>FILE</Attachments></CreateAttachment>"),
    (Read, "file attached_message photo", "<DeleteAttachment><AttachmentIds>ID</AttachmentIds></DeleteAttachment>"),
    (OtherFolder, "", "<ConvertId DestinationFormat='HexEntryId'><SourceIds><t:AlternateId Format='EwsId' Id='{message}'/><t:AlternateId Format='EwsId' Id='{event}'/><t:AlternateId Format='EwsId' Id='{folder}'/><t:AlternatePublicFolderId Format='EwsId' FolderId='{folder}'/><t:AlternatePublicFolderItemId Format='EwsId' FolderId='[folder]' ItemId='{message}'/></SourceIds></ConvertId>"),

    (OtherFolder, "folder @calendar", "<Subscribe><PullSubscriptionRequest><t:FolderIds>ID</t:FolderIds>EVENTS</PullSubscriptionRequest></Subscribe>"),
    (Nothing, "@root", "<Subscribe><StreamingSubscriptionRequest SubscribeToAllFolders='true'><t:FolderIds>ID</t:FolderIds>EVENTS</StreamingSubscriptionRequest></Subscribe>"),
    (Write, "", "<GetEvents><SubscriptionId>{pull}</SubscriptionId><Watermark>{watermark}</Watermark></GetEvents>"),
    (Write, "", "<GetEvents><SubscriptionId>[pull]</SubscriptionId><Watermark>{watermark}</Watermark></GetEvents>"),
    (Write, "", "<GetStreamingEvents><SubscriptionIds><t:SubscriptionId>{stream}</t:SubscriptionId></SubscriptionIds></GetStreamingEvents>"),
    (Write, "", "<Unsubscribe><SubscriptionId>{pull}</SubscriptionId></Unsubscribe>"),

    (OtherFolder, "@contacts", "<ResolveNames><ParentFolderIds>ID</ParentFolderIds><UnresolvedEntry>cleo@remote.test</UnresolvedEntry></ResolveNames>"),
    (OtherFolder, "group", "<ExpandDL><Mailbox>ID</Mailbox></ExpandDL>"),
    (OtherFolder, "book @contacts", "<FindPeople><ParentFolderId>ID</ParentFolderId></FindPeople>"),
    (OtherFolder, "", "<GetPersona><PersonaId Id='{persona}'/></GetPersona>"),

    (OtherFolder, "configured", "<GetUserConfiguration><UserConfigurationName Name='c'>ID</UserConfigurationName></GetUserConfiguration>"),
    (Read, "folder @calendar", "<CreateUserConfiguration><UserConfiguration><t:UserConfigurationName Name='c'>ID</t:UserConfigurationName></UserConfiguration></CreateUserConfiguration>"),
    (Write, "@root", "<CreateUserConfiguration><UserConfiguration><t:UserConfigurationName Name='c'>ID</t:UserConfigurationName></UserConfiguration></CreateUserConfiguration>"),
    (Read, "configured", "<UpdateUserConfiguration><UserConfiguration><t:UserConfigurationName Name='c'>ID</t:UserConfigurationName><t:XmlData>AA==</t:XmlData></UserConfiguration></UpdateUserConfiguration>"),
    (Read, "configured", "<DeleteUserConfiguration><UserConfigurationName Name='c'>ID</UserConfigurationName></DeleteUserConfiguration>"),
    (Write, "", "<GetUserOofSettingsRequest><t:Mailbox><t:Address>anna@example.test</t:Address></t:Mailbox></GetUserOofSettingsRequest>"),
    (Write, "", "<SetUserOofSettingsRequest><t:Mailbox><t:Address>anna@example.test</t:Address></t:Mailbox><t:UserOofSettings><t:OofState>Enabled</t:OofState><t:InternalReply><t:Message>Away</t:Message></t:InternalReply></t:UserOofSettings></SetUserOofSettingsRequest>"),
    (Write, "", "<GetInboxRules><MailboxSmtpAddress>anna@example.test</MailboxSmtpAddress></GetInboxRules>"),
    (Write, "", "<UpdateInboxRules><MailboxSmtpAddress>anna@example.test</MailboxSmtpAddress><Operations><t:CreateRuleOperation><t:Rule><t:DisplayName>r</t:DisplayName><t:Priority>1</t:Priority><t:Actions><t:MarkAsRead>true</t:MarkAsRead></t:Actions></t:Rule></t:CreateRuleOperation></Operations></UpdateInboxRules>"),
    (Write, "", "<GetPasswordExpirationDate><MailboxSmtpAddress>anna@example.test</MailboxSmtpAddress></GetPasswordExpirationDate>"),
    (Write, "", "<GetDelegate>ANNA</GetDelegate>"),
    (Write, "", "<UpdateDelegate>ANNA<DelegateUsers><t:DelegateUser>BEN</t:DelegateUser></DelegateUsers></UpdateDelegate>"),
    (Write, "", "<RemoveDelegate>ANNA<UserIds>BEN</UserIds></RemoveDelegate>"),
    (Write, "", "<AddDelegate>ANNA<DelegateUsers><t:DelegateUser>BEN</t:DelegateUser></DelegateUsers></AddDelegate>"),
];
const RENAME: &str = "<UpdateFolder><FolderChanges><t:FolderChange>ID<t:Updates><t:SetFolderField>\
    <t:FieldURI FieldURI='folder:DisplayName'/><t:Folder><t:DisplayName>New #</t:DisplayName>\
    </t:Folder></t:SetFolderField></t:Updates></t:FolderChange></FolderChanges></UpdateFolder>";
const CATEGORIZE: &str = "<UpdateItem><ItemChanges><t:ItemChange>ID<t:Updates><t:SetItemField>\
    <t:FieldURI FieldURI='item:Categories'/><t:Item><t:Categories><t:String>Red</t:String>\
    </t:Categories></t:Item></t:SetItemField></t:Updates></t:ItemChange></ItemChanges></UpdateItem>";

/// The name of a fixture, the element of the response that has its id, and the request for it.
/// `[name]` is the id of another fixture. Without an element, that id is the result.
#[rustfmt::skip]
const FIXTURES: &[(&str, &str, &str)] = &[
    ("folder", "FolderId", "<CreateFolder>TOP<Folders><t:Folder>NAME</t:Folder></Folders></CreateFolder>"),
    ("calendar", "FolderId", "<CreateFolder>TOP<Folders><t:CalendarFolder>NAME</t:CalendarFolder></Folders></CreateFolder>"),
    ("book", "FolderId", "<CreateFolder>TOP<Folders><t:ContactsFolder>NAME</t:ContactsFolder></Folders></CreateFolder>"),
    ("configured", "", "<CreateUserConfiguration><UserConfiguration><t:UserConfigurationName Name='c'><t:FolderId Id='[folder]'/></t:UserConfigurationName><t:XmlData>SecretAA</t:XmlData></UserConfiguration></CreateUserConfiguration>"),
    ("draft", "ItemId", "<CreateItem><Items><t:Message>SUBJECTTO</t:Message></Items></CreateItem>"),
    ("event", "ItemId", "<CreateItem><Items><t:CalendarItem>SUBJECTHOUR<t:Recurrence><t:DailyRecurrence><t:Interval>1</t:Interval></t:DailyRecurrence><t:NumberedRecurrence><t:StartDate>2097-03-25</t:StartDate><t:NumberOfOccurrences>3</t:NumberOfOccurrences></t:NumberedRecurrence></t:Recurrence></t:CalendarItem></Items></CreateItem>"),
    ("occurrence", "ItemId", "<GetItem><ItemIds><t:OccurrenceItemId RecurringMasterId='[event]' InstanceIndex='2'/></ItemIds></GetItem>"),
    ("private", "ItemId", "<CreateItem><Items><t:CalendarItem>SUBJECT<t:Sensitivity>Private</t:Sensitivity>HOUR</t:CalendarItem></Items></CreateItem>"),
    ("accepted", "ItemId", "<CreateItem MessageDisposition='SaveOnly'><Items><t:AcceptItem><t:ReferenceItemId Id='[invitation]'/></t:AcceptItem></Items></CreateItem>"),
    ("contact", "ItemId", "<CreateItem><Items><t:Contact>NAME<t:EmailAddresses><t:Entry Key='EmailAddress1'>cleo@remote.test</t:Entry></t:EmailAddresses></t:Contact></Items></CreateItem>"),
    ("group", "ItemId", "<CreateItem><Items><t:DistributionList>NAME</t:DistributionList></Items></CreateItem>"),
    ("task", "ItemId", "<CreateItem><Items><t:Task>SUBJECT</t:Task></Items></CreateItem>"),
    ("note", "ItemId", "<CreateItem><Items><t:Message><t:ItemClass>IPM.StickyNote</t:ItemClass>SUBJECT</t:Message></Items></CreateItem>"),
    ("file", "AttachmentId", "<CreateAttachment><ParentItemId Id='[draft]'/><Attachments>FILE</Attachments></CreateAttachment>"),
    ("attached_message", "AttachmentId", "<CreateAttachment><ParentItemId Id='[draft]'/><Attachments><t:ItemAttachment><t:Message>SUBJECT</t:Message></t:ItemAttachment></Attachments></CreateAttachment>"),
    ("photo", "AttachmentId", "<CreateAttachment><ParentItemId Id='[contact]'/><Attachments>FILE</Attachments></CreateAttachment>"),
    // The persona needs a contact with a unique address, because other requests delete theirs.
    ("person", "ItemId", "<CreateItem><Items><t:Contact>NAME<t:EmailAddresses><t:Entry Key='EmailAddress1'>person#@remote.test</t:Entry></t:EmailAddresses></t:Contact></Items></CreateItem>"),
    ("persona", "PersonaId", "<GetPersona><!--[person]--><EmailAddress><t:EmailAddress>person#@remote.test</t:EmailAddress></EmailAddress></GetPersona>"),
    ("hierarchy_state", "SyncState", "<SyncFolderHierarchy/>"),
    ("item_state", "SyncState", "<SyncFolderItems><SyncFolderId><t:DistinguishedFolderId Id='inbox'/></SyncFolderId></SyncFolderItems>"),
    ("pull", "SubscriptionId", "<Subscribe><PullSubscriptionRequest>EVENTS</PullSubscriptionRequest></Subscribe>"),
    ("watermark", "Watermark", "<Subscribe><PullSubscriptionRequest>EVENTS</PullSubscriptionRequest></Subscribe>"),
    ("stream", "SubscriptionId", "<Subscribe><StreamingSubscriptionRequest>EVENTS</StreamingSubscriptionRequest></Subscribe>"),
];

/// The abbreviations in rows and fixtures.
#[rustfmt::skip]
const FRAGMENTS: &[(&str, &str)] = &[
    ("TOP", "<ParentFolderId><t:DistinguishedFolderId Id='msgfolderroot'/></ParentFolderId>"),
    ("NAME", "<t:DisplayName>Secret #</t:DisplayName>"),
    ("SUBJECT", "<t:Subject>Secret #</t:Subject>"),
    ("TO", "<t:ToRecipients><t:Mailbox><t:EmailAddress>dora@remote.test</t:EmailAddress></t:Mailbox></t:ToRecipients>"),
    ("HOUR", "<t:Start>2097-03-25T08:00:00Z</t:Start><t:End>2097-03-25T09:00:00Z</t:End>"),
    ("FILE", "<t:FileAttachment><t:Name>Secret</t:Name><t:IsContactPhoto>true</t:IsContactPhoto><t:Content>SecretAA</t:Content></t:FileAttachment>"),
    ("EVENTS", "<t:EventTypes><t:EventType>CreatedEvent</t:EventType></t:EventTypes>"),
    ("ANNA", "<Mailbox><t:EmailAddress>anna@example.test</t:EmailAddress></Mailbox>"),
    ("BEN", "<t:UserId><t:PrimarySmtpAddress>ben@example.test</t:PrimarySmtpAddress></t:UserId>"),
];

/// Returns the element for one of Anna's fixtures. `@` marks a distinguished folder, and `^` a
/// `ReferenceItemId`.
fn id_element(name: &str) -> String {
    if let Some(name) = name.strip_prefix('@') {
        return format!("<t:DistinguishedFolderId Id='{name}'>ANNA</t:DistinguishedFolderId>");
    }
    let element = match name {
        "nth" => {
            return "<t:OccurrenceItemId RecurringMasterId='{event}' InstanceIndex='2'/>".into();
        }
        "master" => return "<t:RecurringMasterItemId OccurrenceId='{occurrence}'/>".into(),
        "folder" | "calendar" | "book" | "configured" => "FolderId",
        "file" | "attached_message" | "photo" => "AttachmentId",
        _ if name.starts_with('^') => "ReferenceItemId",
        _ => "ItemId",
    };
    format!("<t:{element} Id='{{{}}}'/>", name.trim_start_matches('^'))
}

/// One user's fixtures for one request. They are not shared, because the request may destroy them.
struct Fixtures<'a> {
    user: &'a TestUser,
    number: usize,
    responses: HashMap<&'static str, Element>,
    messages: HashMap<&'static str, String>,
}

impl<'a> Fixtures<'a> {
    fn new(user: &'a TestUser, number: usize) -> Self {
        Self { user, number, responses: HashMap::new(), messages: HashMap::new() }
    }

    /// Resolves the abbreviations, before any id can be mistaken for one.
    fn expand(&self, template: &str) -> String {
        let text = FRAGMENTS.iter().fold(template.to_owned(), |all, one| all.replace(one.0, one.1));
        text.replace('#', &self.number.to_string())
    }

    /// Replaces each name between the two marks with its id.
    async fn fill(&mut self, text: &str, marks: [char; 2]) -> String {
        let mut filled = String::new();
        for (index, part) in text.split(marks).enumerate() {
            filled += &if index % 2 == 0 { part.to_owned() } else { Box::pin(self.id(part)).await };
        }
        filled
    }

    async fn id(&mut self, name: &str) -> String {
        match name {
            "message" => return self.receive("").await,
            "invitation" => return self.receive("REQUEST").await,
            "cancellation" => {
                Box::pin(self.id("accepted")).await;
                return self.receive("CANCEL").await;
            }
            _ => {}
        }
        let &(_, element, template) = FIXTURES.iter().find(|one| one.0 == name).unwrap();
        if !self.responses.contains_key(template) {
            let request = self.fill(&self.expand(template), ['[', ']']).await;
            self.responses.insert(template, self.user.ok(&request).await);
        }
        if element.is_empty() {
            return Box::pin(self.id(template.split(['[', ']']).nth(1).unwrap())).await;
        }
        let found = self.responses[template].find(element);
        found.attribute("Id").map_or_else(|| found.text().into_owned(), str::to_owned)
    }

    /// Stores a message in the inbox, which is an iTIP message if it has a method.
    async fn receive(&mut self, method: &'static str) -> String {
        if !self.messages.contains_key(method) {
            let (user, uid) = (self.user, self.number);
            let media_type = if method.is_empty() { "plain" } else { "calendar" };
            let text = format!(
                "From: olga@remote.test\nSubject: Secret\nContent-Type: text/{media_type}\n\n\
                 BEGIN:VCALENDAR\nVERSION:2.0\nMETHOD:{method}\nBEGIN:VEVENT\nUID:{uid}\n\
                 DTSTAMP:20200101T000000Z\nDTSTART:20970325T080000Z\nDURATION:PT1H\nSUMMARY:Secret\n\
                 ORGANIZER:mailto:olga@remote.test\nATTENDEE:mailto:anna@example.test\n\
                 END:VEVENT\nEND:VCALENDAR\n"
            );
            let uid = user.append("INBOX", &text.replace('\n', "\r\n")).await;
            let id = user.message_id("INBOX", uid).await;
            self.messages.insert(method, id.split('\'').nth(1).unwrap().to_owned());
        }
        self.messages[method].clone()
    }
}

/// Returns the response, or the first envelope of a stream.
async fn call(user: &TestUser, request: &str) -> Element {
    let response = user.send("POST", "/EWS/Exchange.asmx", envelope("", request)).await;
    parse_response(&response.into_body().into_data_stream().next().await.unwrap().unwrap())
}

/// Returns a text that changes with Anna's folders, items and settings, and with the spool.
async fn snapshot(server: &TestServer) -> String {
    let session = &server.anna.session;
    let mail = session.own_mail_folders().await.unwrap();
    let objects = session.own_object_folders().await.unwrap();
    let mail = Vec::from_iter(mail.iter().map(|one| (&one.folder.name, one.state())));
    let objects = Vec::from_iter(objects.iter().map(|one| (one.name(), one.state())));
    let (directory, anna) = (&server.directory, server.anna.id);
    let rights = (directory.mailbox_access(server.ben.id, anna), directory.delegates_of(anna));
    let documents = server.document_texts(anna, DocumentSpace::ClientData).await;
    let reply = out_of_office(&server.scripts(anna).await);
    format!("{:?}", (mail, objects, rights, documents, reply, server.spool().await))
}

async fn grant(server: &TestServer, access: Access) {
    let (anna, ben) = (&server.anna, server.ben.id);
    let share = |folder, access| Share::set(anna.id, folder, ben, Some(access));
    let changes = match access {
        Nothing => return,
        OtherFolder => {
            let mail = anna.session.own_mail_folders().await.unwrap();
            let archive = mail.iter().find(|one| one.folder.name == "Archive").unwrap().folder.id;
            let calendar = anna.object_folder(Class::Calendar).await.view.folder.id;
            vec![share(archive.0, ShareAccess::Own), share(calendar.0, ShareAccess::Busy)]
        }
        Read => {
            let delegate = Delegate { owner: anna.id, delegate: ben };
            vec![share(Share::ALL, ShareAccess::Read), delegate.set(true)]
        }
        Write => vec![share(Share::ALL, ShareAccess::Write)],
    };
    server.change(Change::All(changes)).await;
}

#[tokio::test]
async fn no_id_gives_more_access_than_its_owner_has_granted() {
    let table = include_str!("../../src/operations.rs").lines();
    let operations = table.filter_map(|line| line.trim().strip_prefix('"')?.split_once("\" =>"));
    let tested = ROWS.iter().filter_map(|row| row.2.split(['<', ' ', '>']).nth(1));
    assert_eq!(
        BTreeSet::from_iter(operations.map(|(name, _)| name)),
        BTreeSet::from_iter(tested.chain(WITHOUT_ID.split(' '))),
        "each operation needs a row, or an entry in WITHOUT_ID"
    );

    let server = TestServer::new().await;
    let mut requests = Vec::new();
    for &(limit, ids, template) in ROWS {
        for id in ids.split(' ') {
            let mut annas = Fixtures::new(&server.anna, requests.len());
            let mut bens = Fixtures::new(&server.ben, requests.len());
            let label = annas.expand(&template.replace("ID", &id_element(id)));
            let request = annas.fill(&label, ['{', '}']).await;
            let by_ben = bens.fill(&request, ['[', ']']).await;
            requests.push((limit, label, by_ben, annas.fill(&request, ['[', ']']).await));
        }
    }

    let mut failures = Vec::new();
    for access in [Nothing, OtherFolder, Read, Write] {
        grant(&server, access).await;
        let mut before = snapshot(&server).await;
        for (_, label, request, _) in requests.iter().filter(|one| access <= one.0) {
            let response = call(&server.ben, request).await;
            let (codes, after) = (response.codes(), snapshot(&server).await);
            let is_refusal = |code: &String| REFUSALS.split(' ').any(|one| one == code);
            let is_refused = !codes.is_empty() && codes.iter().all(is_refusal);
            let (reveals, changes) = (response.to_xml().contains("Secret"), after != before);
            if !is_refused || reveals || changes {
                failures.push(format!(
                    "Ben with {access:?}: {codes:?}, reveals: {reveals}, changes: {changes}\n{label}"
                ));
            }
            before = after;
        }
    }
    // Anna's success shows that each request is valid and that its ids are real.
    for (_, label, _, request) in &requests {
        let codes = call(&server.anna, request).await.codes();
        let is_success = |code| code == "NoError" || code == "ErrorNameResolutionMultipleResults";
        if codes.is_empty() || !codes.iter().all(is_success) {
            failures.push(format!("Anna: {codes:?}\n{label}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
