//! The code pages of MS-ASWBXML §2.1.2.1, without the elements that only versions before 14.0 use.
//! The constants keep the spelling of the specification, so that they can be searched for.
#![allow(non_upper_case_globals)]

use super::Tag;

macro_rules! code_pages {
    ($($module:ident = $page:literal $namespace:literal { $($name:ident $token:literal),* })*) => {
        $(pub mod $module {
            $(pub const $name: super::Tag = super::Tag { page: $page, token: $token };)*
        })*

        /// Returns the namespace and the name of a tag.
        pub(super) fn name(tag: Tag) -> Option<(&'static str, &'static str)> {
            match tag {
                $($($module::$name => Some(($namespace, stringify!($name))),)*)*
                _ => None,
            }
        }
    };
}

code_pages! {
    air_sync = 0 "AirSync" {
        Sync 0x05, Responses 0x06, Add 0x07, Change 0x08, Delete 0x09, Fetch 0x0a, SyncKey 0x0b,
        ClientId 0x0c, ServerId 0x0d, Status 0x0e, Collection 0x0f, Class 0x10, CollectionId 0x12,
        GetChanges 0x13, MoreAvailable 0x14, WindowSize 0x15, Commands 0x16, Options 0x17,
        FilterType 0x18, Conflict 0x1b, Collections 0x1c, ApplicationData 0x1d, DeletesAsMoves 0x1e,
        Supported 0x20, SoftDelete 0x21, MIMESupport 0x22, MIMETruncation 0x23, Wait 0x24,
        Limit 0x25, Partial 0x26, ConversationMode 0x27, MaxItems 0x28, HeartbeatInterval 0x29
    }
    contacts = 1 "Contacts" {
        Anniversary 0x05, AssistantName 0x06, AssistantPhoneNumber 0x07, Birthday 0x08,
        Business2PhoneNumber 0x0c, BusinessAddressCity 0x0d, BusinessAddressCountry 0x0e,
        BusinessAddressPostalCode 0x0f, BusinessAddressState 0x10, BusinessAddressStreet 0x11,
        BusinessFaxNumber 0x12, BusinessPhoneNumber 0x13, CarPhoneNumber 0x14, Categories 0x15,
        Category 0x16, Children 0x17, Child 0x18, CompanyName 0x19, Department 0x1a,
        Email1Address 0x1b, Email2Address 0x1c, Email3Address 0x1d, FileAs 0x1e, FirstName 0x1f,
        Home2PhoneNumber 0x20, HomeAddressCity 0x21, HomeAddressCountry 0x22,
        HomeAddressPostalCode 0x23, HomeAddressState 0x24, HomeAddressStreet 0x25,
        HomeFaxNumber 0x26, HomePhoneNumber 0x27, JobTitle 0x28, LastName 0x29, MiddleName 0x2a,
        MobilePhoneNumber 0x2b, OfficeLocation 0x2c, OtherAddressCity 0x2d,
        OtherAddressCountry 0x2e, OtherAddressPostalCode 0x2f, OtherAddressState 0x30,
        OtherAddressStreet 0x31, PagerNumber 0x32, RadioPhoneNumber 0x33, Spouse 0x34, Suffix 0x35,
        Title 0x36, WebPage 0x37, YomiCompanyName 0x38, YomiFirstName 0x39, YomiLastName 0x3a,
        Picture 0x3c, Alias 0x3d, WeightedRank 0x3e
    }
    email = 2 "Email" {
        DateReceived 0x0f, DisplayTo 0x11, Importance 0x12, MessageClass 0x13, Subject 0x14,
        Read 0x15, To 0x16, Cc 0x17, From 0x18, ReplyTo 0x19, AllDayEvent 0x1a, Categories 0x1b,
        Category 0x1c, DtStamp 0x1d, EndTime 0x1e, InstanceType 0x1f, BusyStatus 0x20,
        Location 0x21, MeetingRequest 0x22, Organizer 0x23, RecurrenceId 0x24, Reminder 0x25,
        ResponseRequested 0x26, Recurrences 0x27, Recurrence 0x28, Type 0x29, Until 0x2a,
        Occurrences 0x2b, Interval 0x2c, DayOfWeek 0x2d, DayOfMonth 0x2e, WeekOfMonth 0x2f,
        MonthOfYear 0x30, StartTime 0x31, Sensitivity 0x32, TimeZone 0x33, GlobalObjId 0x34,
        ThreadTopic 0x35, InternetCPID 0x39, Flag 0x3a, Status 0x3b, ContentClass 0x3c,
        FlagType 0x3d, CompleteTime 0x3e, DisallowNewTimeProposal 0x3f
    }
    calendar = 4 "Calendar" {
        Timezone 0x05, AllDayEvent 0x06, Attendees 0x07, Attendee 0x08, Email 0x09, Name 0x0a,
        BusyStatus 0x0d, Categories 0x0e, Category 0x0f, DtStamp 0x11, EndTime 0x12, Exception 0x13,
        Exceptions 0x14, Deleted 0x15, ExceptionStartTime 0x16, Location 0x17, MeetingStatus 0x18,
        OrganizerEmail 0x19, OrganizerName 0x1a, Recurrence 0x1b, Type 0x1c, Until 0x1d,
        Occurrences 0x1e, Interval 0x1f, DayOfWeek 0x20, DayOfMonth 0x21, WeekOfMonth 0x22,
        MonthOfYear 0x23, Reminder 0x24, Sensitivity 0x25, Subject 0x26, StartTime 0x27, UID 0x28,
        AttendeeStatus 0x29, AttendeeType 0x2a, DisallowNewTimeProposal 0x33,
        ResponseRequested 0x34, AppointmentReplyTime 0x35, ResponseType 0x36, CalendarType 0x37,
        IsLeapMonth 0x38, FirstDayOfWeek 0x39, OnlineMeetingConfLink 0x3a,
        OnlineMeetingExternalLink 0x3b, ClientUid 0x3c
    }
    move_items = 5 "Move" {
        MoveItems 0x05, Move 0x06, SrcMsgId 0x07, SrcFldId 0x08, DstFldId 0x09, Response 0x0a,
        Status 0x0b, DstMsgId 0x0c
    }
    estimate = 6 "GetItemEstimate" {
        GetItemEstimate 0x05, Collections 0x07, Collection 0x08, Class 0x09, CollectionId 0x0a,
        Estimate 0x0c, Response 0x0d, Status 0x0e
    }
    folders = 7 "FolderHierarchy" {
        DisplayName 0x07, ServerId 0x08, ParentId 0x09, Type 0x0a, Status 0x0c, Changes 0x0e,
        Add 0x0f, Delete 0x10, Update 0x11, SyncKey 0x12, FolderCreate 0x13, FolderDelete 0x14,
        FolderUpdate 0x15, FolderSync 0x16, Count 0x17
    }
    meeting_response = 8 "MeetingResponse" {
        CalendarId 0x05, CollectionId 0x06, MeetingResponse 0x07, RequestId 0x08, Request 0x09,
        Result 0x0a, Status 0x0b, UserResponse 0x0c, InstanceId 0x0e, ProposedStartTime 0x10,
        ProposedEndTime 0x11, SendResponse 0x12
    }
    tasks = 9 "Tasks" {
        Categories 0x08, Category 0x09, Complete 0x0a, DateCompleted 0x0b, DueDate 0x0c,
        UtcDueDate 0x0d, Importance 0x0e, Recurrence 0x0f, Type 0x10, Start 0x11, Until 0x12,
        Occurrences 0x13, Interval 0x14, DayOfMonth 0x15, DayOfWeek 0x16, WeekOfMonth 0x17,
        MonthOfYear 0x18, Regenerate 0x19, DeadOccur 0x1a, ReminderSet 0x1b, ReminderTime 0x1c,
        Sensitivity 0x1d, StartDate 0x1e, UtcStartDate 0x1f, Subject 0x20, OrdinalDate 0x22,
        SubOrdinalDate 0x23, CalendarType 0x24, IsLeapMonth 0x25, FirstDayOfWeek 0x26
    }
    resolve = 10 "ResolveRecipients" {
        ResolveRecipients 0x05, Response 0x06, Status 0x07, Type 0x08, Recipient 0x09,
        DisplayName 0x0a, EmailAddress 0x0b, Certificates 0x0c, Certificate 0x0d,
        MiniCertificate 0x0e, Options 0x0f, To 0x10, CertificateRetrieval 0x11, RecipientCount 0x12,
        MaxCertificates 0x13, MaxAmbiguousRecipients 0x14, CertificateCount 0x15, Availability 0x16,
        StartTime 0x17, EndTime 0x18, MergedFreeBusy 0x19, Picture 0x1a, MaxSize 0x1b, Data 0x1c,
        MaxPictures 0x1d
    }
    validate_cert = 11 "ValidateCert" {
        ValidateCert 0x05, Certificates 0x06, Certificate 0x07, CertificateChain 0x08,
        CheckCrl 0x09, Status 0x0a
    }
    contacts2 = 12 "Contacts2" {
        CustomerId 0x05, GovernmentId 0x06, IMAddress 0x07, IMAddress2 0x08, IMAddress3 0x09,
        ManagerName 0x0a, CompanyMainPhone 0x0b, AccountName 0x0c, NickName 0x0d, MMS 0x0e
    }
    ping = 13 "Ping" {
        Ping 0x05, Status 0x07, HeartbeatInterval 0x08, Folders 0x09, Folder 0x0a, Id 0x0b,
        Class 0x0c, MaxFolders 0x0d
    }
    provision = 14 "Provision" {
        Provision 0x05, Policies 0x06, Policy 0x07, PolicyType 0x08, PolicyKey 0x09, Data 0x0a,
        Status 0x0b, RemoteWipe 0x0c, EASProvisionDoc 0x0d, DevicePasswordEnabled 0x0e,
        AlphanumericDevicePasswordRequired 0x0f, RequireStorageCardEncryption 0x10,
        PasswordRecoveryEnabled 0x11, AttachmentsEnabled 0x13, MinDevicePasswordLength 0x14,
        MaxInactivityTimeDeviceLock 0x15, MaxDevicePasswordFailedAttempts 0x16,
        MaxAttachmentSize 0x17, AllowSimpleDevicePassword 0x18, DevicePasswordExpiration 0x19,
        DevicePasswordHistory 0x1a, AllowStorageCard 0x1b, AllowCamera 0x1c,
        RequireDeviceEncryption 0x1d, AllowUnsignedApplications 0x1e,
        AllowUnsignedInstallationPackages 0x1f, MinDevicePasswordComplexCharacters 0x20,
        AllowWiFi 0x21, AllowTextMessaging 0x22, AllowPOPIMAPEmail 0x23, AllowBluetooth 0x24,
        AllowIrDA 0x25, RequireManualSyncWhenRoaming 0x26, AllowDesktopSync 0x27,
        MaxCalendarAgeFilter 0x28, AllowHTMLEmail 0x29, MaxEmailAgeFilter 0x2a,
        MaxEmailBodyTruncationSize 0x2b, MaxEmailHTMLBodyTruncationSize 0x2c,
        RequireSignedSMIMEMessages 0x2d, RequireEncryptedSMIMEMessages 0x2e,
        RequireSignedSMIMEAlgorithm 0x2f, RequireEncryptionSMIMEAlgorithm 0x30,
        AllowSMIMEEncryptionAlgorithmNegotiation 0x31, AllowSMIMESoftCerts 0x32, AllowBrowser 0x33,
        AllowConsumerEmail 0x34, AllowRemoteDesktop 0x35, AllowInternetSharing 0x36,
        UnapprovedInROMApplicationList 0x37, ApplicationName 0x38, ApprovedApplicationList 0x39,
        Hash 0x3a, AccountOnlyRemoteWipe 0x3b
    }
    search = 15 "Search" {
        Search 0x05, Store 0x07, Name 0x08, Query 0x09, Options 0x0a, Range 0x0b, Status 0x0c,
        Response 0x0d, Result 0x0e, Properties 0x0f, Total 0x10, EqualTo 0x11, Value 0x12, And 0x13,
        Or 0x14, FreeText 0x15, DeepTraversal 0x17, LongId 0x18, RebuildResults 0x19, LessThan 0x1a,
        GreaterThan 0x1b, UserName 0x1e, Password 0x1f, ConversationId 0x20, Picture 0x21,
        MaxSize 0x22, MaxPictures 0x23
    }
    gal = 16 "GAL" {
        DisplayName 0x05, Phone 0x06, Office 0x07, Title 0x08, Company 0x09, Alias 0x0a,
        FirstName 0x0b, LastName 0x0c, HomePhone 0x0d, MobilePhone 0x0e, EmailAddress 0x0f,
        Picture 0x10, Status 0x11, Data 0x12
    }
    base = 17 "AirSyncBase" {
        BodyPreference 0x05, Type 0x06, TruncationSize 0x07, AllOrNone 0x08, Body 0x0a, Data 0x0b,
        EstimatedDataSize 0x0c, Truncated 0x0d, Attachments 0x0e, Attachment 0x0f, DisplayName 0x10,
        FileReference 0x11, Method 0x12, ContentId 0x13, ContentLocation 0x14, IsInline 0x15,
        NativeBodyType 0x16, ContentType 0x17, Preview 0x18, BodyPartPreference 0x19, BodyPart 0x1a,
        Status 0x1b, Add 0x1c, Delete 0x1d, ClientId 0x1e, Content 0x1f, Location 0x20,
        Annotation 0x21, Street 0x22, City 0x23, State 0x24, Country 0x25, PostalCode 0x26,
        Latitude 0x27, Longitude 0x28, Accuracy 0x29, Altitude 0x2a, AltitudeAccuracy 0x2b,
        LocationUri 0x2c, InstanceId 0x2d
    }
    settings = 18 "Settings" {
        Settings 0x05, Status 0x06, Get 0x07, Set 0x08, Oof 0x09, OofState 0x0a, StartTime 0x0b,
        EndTime 0x0c, OofMessage 0x0d, AppliesToInternal 0x0e, AppliesToExternalKnown 0x0f,
        AppliesToExternalUnknown 0x10, Enabled 0x11, ReplyMessage 0x12, BodyType 0x13,
        DevicePassword 0x14, Password 0x15, DeviceInformation 0x16, Model 0x17, IMEI 0x18,
        FriendlyName 0x19, OS 0x1a, OSLanguage 0x1b, PhoneNumber 0x1c, UserInformation 0x1d,
        EmailAddresses 0x1e, SMTPAddress 0x1f, UserAgent 0x20, EnableOutboundSMS 0x21,
        MobileOperator 0x22, PrimarySmtpAddress 0x23, Accounts 0x24, Account 0x25, AccountId 0x26,
        AccountName 0x27, UserDisplayName 0x28, SendDisabled 0x29, RightsManagementInformation 0x2b
    }
    item_operations = 20 "ItemOperations" {
        ItemOperations 0x05, Fetch 0x06, Store 0x07, Options 0x08, Range 0x09, Total 0x0a,
        Properties 0x0b, Data 0x0c, Status 0x0d, Response 0x0e, Version 0x0f, Schema 0x10,
        Part 0x11, EmptyFolderContents 0x12, DeleteSubFolders 0x13, UserName 0x14, Password 0x15,
        Move 0x16, DstFldId 0x17, ConversationId 0x18, MoveAlways 0x19
    }
    compose = 21 "ComposeMail" {
        SendMail 0x05, SmartForward 0x06, SmartReply 0x07, SaveInSentItems 0x08, ReplaceMime 0x09,
        Source 0x0b, FolderId 0x0c, ItemId 0x0d, LongId 0x0e, InstanceId 0x0f, Mime 0x10,
        ClientId 0x11, Status 0x12, AccountId 0x13, Forwardees 0x15, Forwardee 0x16, Name 0x17,
        Email 0x18
    }
    email2 = 22 "Email2" {
        UmCallerID 0x05, UmUserNotes 0x06, UmAttDuration 0x07, UmAttOrder 0x08, ConversationId 0x09,
        ConversationIndex 0x0a, LastVerbExecuted 0x0b, LastVerbExecutionTime 0x0c,
        ReceivedAsBcc 0x0d, Sender 0x0e, CalendarType 0x0f, IsLeapMonth 0x10, AccountId 0x11,
        FirstDayOfWeek 0x12, MeetingMessageType 0x13, IsDraft 0x15, Bcc 0x16, Send 0x17
    }
    notes = 23 "Notes" {
        Subject 0x05, MessageClass 0x06, LastModifiedDate 0x07, Categories 0x08, Category 0x09
    }
    find = 25 "Find" {
        Find 0x05, SearchId 0x06, ExecuteSearch 0x07, MailBoxSearchCriterion 0x08, Query 0x09,
        Status 0x0a, FreeText 0x0b, Options 0x0c, Range 0x0d, DeepTraversal 0x0e, Response 0x11,
        Result 0x12, Properties 0x13, Preview 0x14, HasAttachments 0x15, Total 0x16, DisplayCc 0x17,
        DisplayBcc 0x18, GalSearchCriterion 0x19, MaxPictures 0x20, MaxSize 0x21, Picture 0x22
    }
}
