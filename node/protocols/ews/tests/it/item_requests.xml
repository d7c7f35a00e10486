<!--
Each case runs on a new server. In an operation, $ID is the last item id that the server has returned.
Read gets that item with further properties. Has lists the texts of its elements with one name,
and Sent is a part of the last message that has been sent.
-->
<Cases>
  <Case Name="a draft keeps its author">
    <CreateItem MessageDisposition="SaveOnly"><Items><Message>
      <From><Mailbox><EmailAddress>ben@example.test</EmailAddress></Mailbox></From>
    </Message></Items></CreateItem>
    <Read/>
    <Has Element="IsFromMe">false</Has>
  </Case>
  <Case Name="a draft gets a recipient and is sent by one update">
    <CreateItem MessageDisposition="SaveOnly"><Items><Message>
      <Subject>Late</Subject>
    </Message></Items></CreateItem>
    <UpdateItem MessageDisposition="SendAndSaveCopy">
      <ItemChanges><ItemChange><ItemId Id="$ID"/><Updates><SetItemField>
        <FieldURI FieldURI="message:CcRecipients"/>
        <Message><CcRecipients><Mailbox><EmailAddress>ben@example.test</EmailAddress></Mailbox></CcRecipients></Message>
      </SetItemField></Updates></ItemChange></ItemChanges>
    </UpdateItem>
    <Sent>Subject: Late</Sent>
  </Case>
  <Case Name="a signed message keeps its class">
    <CreateItem MessageDisposition="SaveOnly"><Items><Message>
      <MimeContent>Q29udGVudC1UeXBlOiBtdWx0aXBhcnQvc2lnbmVkOyBwcm90b2NvbD0iYXBwbGljYXRpb24vcGtjczctc2lnbmF0dXJlIjsgYm91bmRhcnk9Yg0KDQotLWINCg0KSGkNCi0tYg0KQ29udGVudC1UeXBlOiBhcHBsaWNhdGlvbi9wa2NzNy1zaWduYXR1cmUNCg0KQUFBQQ0KLS1iLS0NCg==</MimeContent>
    </Message></Items></CreateItem>
    <Read/>
    <Has Element="ItemClass">IPM.Note.SMIME.MultipartSigned</Has>
  </Case>
  <Case Name="a recipient in both the content and a field counts once">
    <CreateItem MessageDisposition="SaveOnly"><Items><Message>
      <MimeContent>VG86IEJlbiA8QkVOQGV4YW1wbGUudGVzdD4NCg0KSGkNCg==</MimeContent>
      <ToRecipients><Mailbox><EmailAddress>ben@example.test</EmailAddress></Mailbox></ToRecipients>
    </Message></Items></CreateItem>
    <Read/>
    <Has Element="DisplayTo">Ben</Has>
  </Case>
  <Case Name="a reply carries its conversation index">
    <CreateItem MessageDisposition="SendAndSaveCopy"><Items><Message>
      <ToRecipients><Mailbox><EmailAddress>ben@example.test</EmailAddress></Mailbox></ToRecipients>
      <ConversationIndex>AQEBAQEBAgICAgICAgICAgICAgICAg==</ConversationIndex>
      <ConversationTopic>Budget</ConversationTopic>
    </Message></Items></CreateItem>
    <Sent>Thread-Index: AQEBAQEBAgICAgICAgICAgICAgICAg==</Sent>
    <Sent>Thread-Topic: Budget</Sent>
  </Case>
  <Case Name="an inline image is reported as inline">
    <CreateItem MessageDisposition="SaveOnly"><Items><Message>
      <Body BodyType="HTML">&lt;img src="cid:logo"></Body>
      <Attachments><FileAttachment>
        <Name>logo.png</Name><ContentId>logo</ContentId><IsInline>true</IsInline><Content>UE5H</Content>
      </FileAttachment></Attachments>
    </Message></Items></CreateItem>
    <Read/>
    <Has Element="IsInline">true</Has>
    <Has Element="ContentId">logo</Has>
  </Case>
  <Case Name="an attached message keeps its name">
    <CreateItem MessageDisposition="SaveOnly"><Items><Message>
      <Attachments><ItemAttachment>
        <Name>Offer</Name><Message><Subject>Offer</Subject></Message>
      </ItemAttachment></Attachments>
    </Message></Items></CreateItem>
    <Read/>
    <Has Element="ContentType">message/rfc822</Has>
    <Has Element="HasAttachments">true</Has>
  </Case>
  <Case Name="a property of the type Null does not fail a request">
    <CreateItem MessageDisposition="SaveOnly"><Items><Message>
      <Subject>Plain</Subject>
    </Message></Items></CreateItem>
    <Read><ExtendedFieldURI PropertyTag="0x6001" PropertyType="Null"/></Read>
    <Has Element="Subject">Plain</Has>
  </Case>
  <Case Name="an appointment becomes a meeting by an update">
    <CreateItem><Items><CalendarItem>
      <Start>2097-03-25T08:00:00Z</Start><End>2097-03-25T09:00:00Z</End>
    </CalendarItem></Items></CreateItem>
    <UpdateItem SendMeetingInvitationsOrCancellations="SendToAllAndSaveCopy">
      <ItemChanges><ItemChange><ItemId Id="$ID"/><Updates><SetItemField>
        <FieldURI FieldURI="calendar:RequiredAttendees"/>
        <CalendarItem><RequiredAttendees><Attendee><Mailbox><EmailAddress>ben@example.test</EmailAddress></Mailbox></Attendee></RequiredAttendees></CalendarItem>
      </SetItemField></Updates></ItemChange></ItemChanges>
    </UpdateItem>
    <Sent>RSVP=TRUE</Sent>
    <Sent>ORGANIZER</Sent>
  </Case>
  <Case Name="SendOnlyToAll sends a request, and the deletion a cancellation">
    <CreateItem SendMeetingInvitations="SendOnlyToAll"><Items><CalendarItem>
      <Start>2097-03-25T08:00:00Z</Start><End>2097-03-25T09:00:00Z</End>
      <RequiredAttendees><Attendee><Mailbox><EmailAddress>ben@example.test</EmailAddress></Mailbox></Attendee></RequiredAttendees>
    </CalendarItem></Items></CreateItem>
    <Sent>METHOD:REQUEST</Sent>
    <DeleteItem DeleteType="MoveToDeletedItems" SendMeetingCancellations="SendOnlyToAll">
      <ItemIds><ItemId Id="$ID"/></ItemIds>
    </DeleteItem>
    <Sent>METHOD:CANCEL</Sent>
  </Case>
  <Case Name="an appointment with a location has no attendees">
    <CreateItem><Items><CalendarItem>
      <Start>2097-03-25T08:00:00Z</Start><End>2097-03-25T09:00:00Z</End>
      <Location>Hall</Location>
    </CalendarItem></Items></CreateItem>
    <Read/>
    <Has Element="ResponseType"/>
    <Has Element="IsMeeting">false</Has>
  </Case>
  <Case Name="the sensitivity sets PidLidPrivate">
    <CreateItem><Items><CalendarItem>
      <Sensitivity>Private</Sensitivity>
      <Start>2097-03-25T08:00:00Z</Start><End>2097-03-25T09:00:00Z</End>
    </CalendarItem></Items></CreateItem>
    <Read><ExtendedFieldURI DistinguishedPropertySetId="Common" PropertyId="34054" PropertyType="Boolean"/></Read>
    <Has Element="Value">true</Has>
  </Case>
  <Case Name="the occurrences of an all-day series last several days">
    <CreateItem><Items><CalendarItem>
      <Start>2097-03-25T00:00:00Z</Start><End>2097-03-27T00:00:00Z</End><IsAllDayEvent>true</IsAllDayEvent>
      <Recurrence>
        <AbsoluteMonthlyRecurrence><Interval>1</Interval><DayOfMonth>25</DayOfMonth></AbsoluteMonthlyRecurrence>
        <NumberedRecurrence><StartDate>2097-03-25</StartDate><NumberOfOccurrences>6</NumberOfOccurrences></NumberedRecurrence>
      </Recurrence>
    </CalendarItem></Items></CreateItem>
    <Read/>
    <Has Element="End">2097-03-27T00:00:00Z|2097-03-27T00:00:00Z|2097-08-27T00:00:00Z</Has>
  </Case>
  <Case Name="all parts of DaysOfWeek count">
    <CreateItem><Items><CalendarItem>
      <Start>2097-03-25T08:00:00Z</Start><End>2097-03-25T09:00:00Z</End>
      <Recurrence>
        <WeeklyRecurrence><Interval>1</Interval><DaysOfWeek>Weekday Sunday</DaysOfWeek></WeeklyRecurrence>
        <NumberedRecurrence><StartDate>2097-03-25</StartDate><NumberOfOccurrences>6</NumberOfOccurrences></NumberedRecurrence>
      </Recurrence>
    </CalendarItem></Items></CreateItem>
    <Read/>
    <Has Element="OriginalStart">2097-03-25T08:00:00Z|2097-03-31T08:00:00Z</Has>
  </Case>
  <Case Name="an event keeps its conferencing fields">
    <CreateItem><Items><CalendarItem>
      <Start>2097-03-25T08:00:00Z</Start><End>2097-03-25T09:00:00Z</End>
      <IsOnlineMeeting>true</IsOnlineMeeting><NetShowUrl>https://example.org/live</NetShowUrl>
    </CalendarItem></Items></CreateItem>
    <Read/>
    <Has Element="IsOnlineMeeting">true</Has>
    <Has Element="NetShowUrl">https://example.org/live</Has>
  </Case>
  <Case Name="a contact is named after its name parts">
    <CreateItem><Items><Contact>
      <GivenName>Ida</GivenName><Surname>Berg</Surname>
    </Contact></Items></CreateItem>
    <UpdateItem>
      <ItemChanges><ItemChange><ItemId Id="$ID"/><Updates><SetItemField>
        <FieldURI FieldURI="contacts:AssistantName"/>
        <Contact><AssistantName>Ole</AssistantName></Contact>
      </SetItemField></Updates></ItemChange></ItemChanges>
    </UpdateItem>
    <Read/>
    <Has Element="DisplayName">Ida Berg</Has>
    <Has Element="AssistantName">Ole</Has>
  </Case>
  <Case Name="a phonetic name is written by its property">
    <CreateItem><Items><Contact>
      <ExtendedProperty>
        <ExtendedFieldURI DistinguishedPropertySetId="Address" PropertyId="32812" PropertyType="String"/>
        <Value>Yui</Value>
      </ExtendedProperty>
    </Contact></Items></CreateItem>
    <Read/>
    <Has Element="YomiFirstName">Yui</Has>
  </Case>
  <Case Name="an email address has its type">
    <CreateItem><Items><Contact>
      <EmailAddresses><Entry Key="EmailAddress2">ida@example.org</Entry></EmailAddresses>
    </Contact></Items></CreateItem>
    <Read><ExtendedFieldURI DistinguishedPropertySetId="Address" PropertyId="32914" PropertyType="String"/></Read>
    <Has Element="Value">SMTP</Has>
  </Case>
  <Case Name="the percentage of a task is a fraction in MAPI">
    <CreateItem><Items><Task>
      <PercentComplete>50</PercentComplete>
    </Task></Items></CreateItem>
    <Read><ExtendedFieldURI DistinguishedPropertySetId="Task" PropertyId="33026" PropertyType="Double"/></Read>
    <Has Element="Value">0.5</Has>
  </Case>
  <Case Name="a task keeps its owner and its contacts">
    <CreateItem><Items><Task>
      <Contacts><String>Ida</String></Contacts><Owner>Ole</Owner>
    </Task></Items></CreateItem>
    <Read/>
    <Has Element="String">Ida</Has>
    <Has Element="Owner">Ole</Has>
  </Case>
</Cases>
