// A scenario for Exchange Web Services with the library ews-javascript-api. tests/tests/it/node/ews_library.rs prepares the node.
// The steps run in order, and a failed step prints its last requests and responses.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import util from 'node:util';
import ews from 'ews-javascript-api';

// The library calls this function, which Node.js has removed.
util.isNullOrUndefined = (value) => value === null || value === undefined;

const { BasePropertySet, DateTime, DeleteMode, EmailMessage, Folder, FolderId, ItemSchema, ItemView, Mailbox, MessageBody, PropertySet,
  SearchFilter, ServiceError, WellKnownFolderName: Known } = ews;
const { deepEqual, equal, match, ok } = assert;
const { AlwaysOverwrite, NeverOverwrite } = ews.ConflictResolutionMode;

const address = (name) => `${name}@example.test`;
const [anna, bob, chen] = ['anna', 'bob', 'chen'].map((name) => {
  const service = new ews.ExchangeService(ews.ExchangeVersion.Exchange2016);
  service.Credentials = new ews.WebCredentials(address(name), process.env.PASSWORD);
  service.Url = new ews.Uri(process.env.EWS_URL);
  return service;
});

// All services share one transport.
let exchanges = [];
const excerpt = (xml) => xml.replace(/^.*?:Body>/s, '').slice(0, 3000);
const send = anna.XHRApi.xhr.bind(anna.XHRApi);
anna.XHRApi.xhr = async (request) => {
  const record = (response) => exchanges.push([request.data, response.responseText || response.message || ''].map(excerpt).join('\n'));
  const response = send(request);
  await response.then(record, record);
  return response;
};

function step(name, run) {
  test(name, async () => {
    exchanges = [];
    try {
      await run();
    } catch (error) {
      // The library's exceptions do not extend `Error`.
      throw new Error([error.Message ?? error.message, error.InnerException?.stack ?? error.stack, ...exchanges.slice(-2)].join('\n\n'));
    }
  });
}

async function waitFor(what, probe) {
  const deadline = performance.now() + 120_000;
  for (;;) {
    const found = await probe();
    if (found) return found;
    ok(performance.now() < deadline, `Timeout while waiting for ${what}`);
    await delay(100);
  }
}

async function refused(request, code) {
  const error = await request.then(() => assert.fail(`The request succeeded instead of failing with ${code}`), (reason) => reason);
  equal(ServiceError[error.ErrorCode], code, error.Message);
}

const base64 = (text) => Buffer.from(text).toString('base64');
const plain = (text) => new MessageBody(ews.BodyType.Text, text);
const time = (text) => DateTime.Parse(text);
const iso = (value) => value.ToISOString().replace(':00.000Z', 'Z');
const idOnly = (...properties) => new PropertySet(BasePropertySet.IdOnly, properties);
const withText = (...properties) => Object.assign(new PropertySet(BasePropertySet.FirstClassProperties, properties), { RequestedBodyType: ews.BodyType.Text });
const subjects = (found) => found.Items.map((item) => item.Subject);
const folderOf = (name, folder) => new FolderId(folder, new Mailbox(address(name)));
const list = (service, folder, filter) => service.FindItems(folder, ...(filter ? [filter] : []), new ItemView(50));

function message(service, subject, ...recipients) {
  const item = Object.assign(new EmailMessage(service), { Subject: subject, Body: plain('Some text') });
  for (const name of recipients) item.ToRecipients.Add(address(name));
  return item;
}

async function received(service, subject, folder = Known.Inbox) {
  const filter = new SearchFilter.ContainsSubstring(ItemSchema.Subject, subject);
  const item = await waitFor(subject, async () => (await list(service, folder, filter)).Items[0]);
  await item.Load(withText());
  return item;
}

async function createFolder(name) {
  const folder = Object.assign(new Folder(anna), { DisplayName: name });
  await folder.Save(Known.MsgFolderRoot);
  return folder;
}

step('folders and SyncFolderHierarchy', async () => {
  const sync = (state) => anna.SyncFolderHierarchy(new FolderId(Known.MsgFolderRoot), PropertySet.FirstClassProperties, state);
  const changes = (all) => all.GetEnumerator().map((one) => [ews.ChangeType[one.ChangeType], one.FolderId.UniqueId]);
  ok((await Folder.Bind(anna, Known.Calendar)) instanceof ews.CalendarFolder);
  const first = await sync(null);
  const classes = first.GetEnumerator().map((one) => one.Folder.FolderClass);
  for (const name of ['IPF.Note', 'IPF.Appointment', 'IPF.Contact', 'IPF.Task']) ok(classes.includes(name), name);

  const folder = await createFolder('Plans');
  // The library does not escape the text of a request.
  folder.DisplayName = 'Pläne &amp; &lt;Ziele>';
  await folder.Update();
  const second = await sync(first.SyncState);
  deepEqual(changes(second), [['Create', folder.Id.UniqueId]]);
  const found = await anna.FindFolders(Known.MsgFolderRoot, new SearchFilter.ContainsSubstring(ews.FolderSchema.DisplayName, 'ziele'), new ews.FolderView(5));
  deepEqual(found.Folders.map((one) => [one.DisplayName, one.TotalCount]), [['Pläne & <Ziele>', 0]]);

  const moved = await folder.Move(Known.Inbox);
  equal((await Folder.Bind(anna, Known.Inbox)).ChildFolderCount, 1);
  await moved.Delete(DeleteMode.HardDelete);
  deepEqual(changes(await sync(second.SyncState)).filter(([kind]) => kind !== 'Update'), [['Delete', folder.Id.UniqueId]]);
  await refused(Folder.Bind(anna, folder.Id), 'ErrorFolderNotFound');
});

step('SyncFolderItems', async () => {
  const folder = await createFolder('Sync');
  const sync = (state, size) => anna.SyncFolderItems(folder.Id, PropertySet.FirstClassProperties, null, size, ews.SyncFolderItemsScope.NormalItems, state);
  const items = ['One', 'Two', 'Three'].map((subject) => Object.assign(message(anna, subject), { IsRead: false }));
  await anna.CreateItems(items, folder.Id, ews.MessageDisposition.SaveOnly, null);
  const first = await sync(null, 2);
  const second = await sync(first.SyncState, 2);
  deepEqual([first.Count, first.MoreChangesAvailable, second.Count, second.MoreChangesAvailable], [2, true, 1, false]);
  deepEqual([...first.GetEnumerator(), ...second.GetEnumerator()].map((one) => one.Item.Subject).sort(), ['One', 'Three', 'Two']);

  const ids = items.map((item) => item.Id.UniqueId);
  items[0].IsRead = true;
  await items[0].Update(AlwaysOverwrite);
  equal((await items[1].Move(Known.DeletedItems)).Id.UniqueId === ids[1], false);
  const third = await sync(second.SyncState, 10);
  const changes = third.GetEnumerator().map((one) => [ids.indexOf(one.ItemId.UniqueId), one.Item?.IsRead ?? one.IsRead, one.ChangeType === ews.ChangeType.Delete]);
  deepEqual(changes.sort(), [[0, true, false], [1, false, true]]);
  equal((await sync(third.SyncState, 10)).Count, 0);
});

step('a draft with an attachment is sent and answered', async () => {
  const draft = Object.assign(message(anna, 'Grüße &amp; &lt;figures>', 'bob'), { Importance: ews.Importance.High });
  draft.Attachments.AddFileAttachment('März.csv', base64('a;b'));
  await draft.Save(Known.Drafts);
  draft.CcRecipients.Add(address('chen'));
  await draft.Update(AlwaysOverwrite);
  const saved = await EmailMessage.Bind(anna, draft.Id);
  deepEqual([saved.IsDraft, saved.HasAttachments], [true, true]);
  await saved.SendAndSaveCopy();
  equal((await list(anna, Known.Drafts)).TotalCount, 0);
  equal((await received(anna, 'figures', Known.SentItems)).IsDraft, false);

  const mail = await received(bob, 'figures');
  deepEqual([mail.Subject, mail.Body.Text.trim(), mail.From.Address, mail.CcRecipients.Items[0].Address, mail.Importance, mail.IsRead],
    ['Grüße & <figures>', 'Some text', address('anna'), address('chen'), ews.Importance.High, false]);
  equal(mail.Attachments.Count, 1);
  const [file] = mail.Attachments.Items;
  await file.Load();
  deepEqual([file.Name, file.Base64Content], ['März.csv', base64('a;b')]);
  await mail.Load(withText(ItemSchema.MimeContent));
  ok(Buffer.from(mail.MimeContent.Content, 'base64').includes(mail.InternetMessageId));

  await mail.Reply(plain('Thank you'), false);
  const reply = await received(anna, 'figures');
  match(reply.Subject, /^re: Grüße/i);
  match(reply.Body.Text, /^Thank you.*Some text/s);
  equal(reply.InReplyTo, mail.InternetMessageId);
  await mail.Forward(plain('For you'), [new ews.EmailAddress(address('chen'))]);
  deepEqual((await received(chen, 'FW')).Attachments.Items.map((one) => one.Name), ['März.csv']);
});

step('FindItem with a restriction, a sort order and paging', async () => {
  const folder = await createFolder('Find');
  const items = ['Offer B', 'Offer D', 'Invoice', 'Offer A', 'Offer C'].map((subject) => Object.assign(message(anna, subject), { IsRead: subject === 'Offer C' }));
  await anna.CreateItems(items, folder.Id, ews.MessageDisposition.SaveOnly, null);
  const filter = new SearchFilter.SearchFilterCollection(ews.LogicalOperator.And,
    [new SearchFilter.ContainsSubstring(ItemSchema.Subject, 'offer'), new SearchFilter.IsEqualTo(ews.EmailMessageSchema.IsRead, false)]);
  const page = async (offset) => {
    const view = new ItemView(2, offset);
    view.OrderBy.Add(ItemSchema.Subject, ews.SortDirection.Descending);
    const found = await anna.FindItems(folder.Id, filter, view);
    return [subjects(found), found.TotalCount, found.MoreAvailable, found.NextPageOffset];
  };
  deepEqual(await page(0), [['Offer D', 'Offer B'], 3, true, 2]);
  deepEqual(await page(2), [['Offer A'], 3, false, null]);
});

step('extended properties by tag and by name', async () => {
  const { ExtendedPropertyDefinition: Definition, MapiPropertyType: Type } = ews;
  const subject = new Definition(0x0037, Type.String);
  const named = new Definition(ews.DefaultExtendedPropertySet.PublicStrings, 'Project', Type.String);
  const numbered = new Definition(new ews.Guid('c11ff724-aa03-4555-9952-8fa248a11c3e'), 0x8001, Type.Integer);
  const folder = await createFolder('Properties');
  const item = message(anna, 'Tagged');
  item.SetExtendedProperty(named, 'Apollo');
  item.SetExtendedProperty(numbered, 7);
  await anna.CreateItems([item, message(anna, 'Untagged')], folder.Id, ews.MessageDisposition.SaveOnly, null);
  const values = async () => (await EmailMessage.Bind(anna, item.Id, idOnly(subject, named, numbered))).ExtendedProperties.Items.map((one) => String(one.Value)).sort();
  deepEqual(await values(), ['7', 'Apollo', 'Tagged']);
  deepEqual(subjects(await list(anna, folder.Id, new SearchFilter.IsEqualTo(named, 'Apollo'))), ['Tagged']);
  item.SetExtendedProperty(numbered, 8);
  item.RemoveExtendedProperty(named);
  await item.Update(AlwaysOverwrite);
  deepEqual(await values(), ['8', 'Tagged']);
});

step('pull notifications', async () => {
  const folder = await createFolder('Pull');
  const subscription = await anna.SubscribeToPullNotifications([folder.Id], 30, null, ews.EventType.Created, ews.EventType.Deleted);
  const next = async () => {
    const event = await waitFor('an event', async () => (await subscription.GetEvents()).ItemEvents[0]);
    return [ews.EventType[event.EventType], event.ItemId.UniqueId, event.ParentFolderId.UniqueId];
  };
  const item = message(anna, 'Pulled');
  await item.Save(folder.Id);
  const ids = [item.Id.UniqueId, folder.Id.UniqueId];
  deepEqual(await next(), ['Created', ...ids]);
  await item.Delete(DeleteMode.HardDelete);
  deepEqual(await next(), ['Deleted', ...ids]);
  await subscription.Unsubscribe();
  await refused(subscription.GetEvents(), 'ErrorSubscriptionNotFound');
});

step('streaming notifications', async () => {
  const subscription = await bob.SubscribeToStreamingNotifications([new FolderId(Known.Inbox)], ews.EventType.NewMail);
  const connection = new ews.StreamingSubscriptionConnection(bob, 30);
  const events = [];
  connection.AddSubscription(subscription);
  connection.OnNotificationEvent.push((_, notification) => events.push(...notification.Events));
  // The library never resolves this promise.
  void connection.Open();
  await waitFor('the stream', () => connection.IsOpen);
  await message(anna, 'Streamed', 'bob').Send();
  const event = await waitFor('an event', () => events[0]);
  equal((await EmailMessage.Bind(bob, event.ItemId)).Subject, 'Streamed');
  await subscription.Unsubscribe();
  await waitFor('the end of the stream', () => !connection.IsOpen);
});

step('ResolveNames, ExpandDL and rooms', async () => {
  const resolve = async (name) => (await anna.ResolveName(name, ews.ResolveNameSearchLocation.DirectoryOnly, true)).GetEnumerator();
  deepEqual((await resolve('bob')).map((one) => [one.Mailbox.Address, one.Contact.DisplayName]), [[address('bob'), 'Bob Example']]);
  ok((await resolve('Example')).length >= 3);
  deepEqual(await resolve('nobody'), []);
  deepEqual((await anna.ExpandGroup(address('team'))).Members.map((one) => one.Address).sort(), ['anna', 'bob', 'chen'].map(address));
  const [rooms] = (await anna.GetRoomLists()).Items;
  deepEqual((await anna.GetRooms(rooms)).map((one) => [one.Name, one.Address]), [['Pine room', address('pine')]]);
});

step('out of office', async () => {
  const settings = Object.assign(new ews.OofSettings(), { State: ews.OofState.Enabled, ExternalAudience: ews.OofExternalAudience.All,
    InternalReply: new ews.OofReply('Back on Monday'), ExternalReply: new ews.OofReply('Not in the office') });
  await chen.SetUserOofSettings(address('chen'), settings);
  const stored = await chen.GetUserOofSettings(address('chen'));
  deepEqual([stored.State, stored.ExternalAudience], [settings.State, settings.ExternalAudience]);
  match(stored.ExternalReply.Message, /Not in the office/);
  await message(bob, 'Lunch', 'chen').Send();
  match((await received(bob, 'Lunch')).Body.Text, /Back on Monday/);
  stored.State = ews.OofState.Disabled;
  await chen.SetUserOofSettings(address('chen'), stored);
  equal((await chen.GetUserOofSettings(address('chen'))).State, ews.OofState.Disabled);
  await refused(bob.GetUserOofSettings(address('chen')), 'ErrorAccessDenied');
});

// The meeting lies in the future. In every year, Berlin changes to summer time between its first two occurrences.
const year = new Date().getUTCFullYear() + 2;
const spring = [time(`${year}-03-15T00:00:00Z`), time(`${year}-04-25T00:00:00Z`)];
const calendarView = async (service, folder = Known.Calendar) => (await service.FindAppointments(folder, new ews.CalendarView(...spring))).Items;
const starts = (items) => items.map((one) => iso(one.Start).slice(5));
let meeting;

async function bothSee(expected) {
  deepEqual(starts(await calendarView(anna)), expected);
  await waitFor("Bob's calendar", async () => String(starts((await calendarView(bob)).filter((one) => !one.IsCancelled))) === String(expected));
}

step('a recurring meeting is accepted', async () => {
  const [start, zone] = [time(`${year}-03-20T09:00:00Z`), ews.TimeZoneInfo.FindSystemTimeZoneById('W. Europe Standard Time')];
  meeting = Object.assign(new ews.Appointment(anna), { Subject: 'Review', Location: 'Library', Body: plain('Agenda'), Start: start, End: start.AddHours(1),
    StartTimeZone: zone, EndTimeZone: zone, ReminderMinutesBeforeStart: 10,
    Recurrence: Object.assign(new ews.Recurrence.WeeklyPattern(start, 2, [start.DayOfWeek]), { NumberOfOccurrences: 3 }) });
  meeting.RequiredAttendees.Add(address('bob'));
  await meeting.Save(ews.SendInvitationsMode.SendToAllAndSaveCopy);
  await bothSee(['03-20T09:00Z', '04-03T08:00Z', '04-17T08:00Z']);

  const request = await received(bob, 'Review');
  ok(request instanceof ews.MeetingRequest);
  deepEqual([request.Location, request.Organizer.Address, iso(request.Start)], ['Library', address('anna'), iso(start)]);
  await request.Accept(true);
  deepEqual((await calendarView(bob)).map((one) => ews.MeetingResponseType[one.MyResponseType]), ['Accept', 'Accept', 'Accept']);

  const response = await received(anna, 'Review');
  ok(response instanceof ews.MeetingResponse);
  equal(response.ResponseType, ews.MeetingResponseType.Accept);
  await waitFor('the status of the attendee', async () => {
    meeting = await ews.Appointment.Bind(anna, meeting.Id);
    return meeting.RequiredAttendees.Items[0].ResponseType === ews.MeetingResponseType.Accept;
  });
  deepEqual([Number(meeting.Recurrence.Interval), meeting.Recurrence.NumberOfOccurrences, meeting.ReminderMinutesBeforeStart, meeting.IsMeeting], [2, 3, 10, true]);
});

step('occurrences are moved and deleted', async () => {
  const second = await ews.Appointment.BindToOccurrence(anna, meeting.Id, 2);
  Object.assign(second, { Start: second.Start.AddHours(3), End: second.End.AddHours(3) });
  await second.Update(AlwaysOverwrite, ews.SendInvitationsOrCancellationsMode.SendToAllAndSaveCopy);
  await bothSee(['03-20T09:00Z', '04-03T11:00Z', '04-17T08:00Z']);
  await (await calendarView(anna))[2].Delete(DeleteMode.MoveToDeletedItems, ews.SendCancellationsMode.SendToAllAndSaveCopy);
  await bothSee(['03-20T09:00Z', '04-03T11:00Z']);
  const master = await ews.Appointment.BindToRecurringMaster(anna, second.Id);
  deepEqual([master.ModifiedOccurrences.Count, master.DeletedOccurrences.Count], [1, 1]);
});

step('availability', async () => {
  const attendees = ['anna', 'chen', 'nobody'].map((name) => new ews.AttendeeInfo(address(name)));
  const result = await chen.GetUserAvailability(attendees, new ews.TimeWindow(...spring), ews.AvailabilityData.FreeBusy);
  const [busy, free, unknown] = result.AttendeesAvailability.Responses;
  deepEqual(busy.CalendarEvents.map((one) => [iso(one.StartTime).slice(5), ews.LegacyFreeBusyStatus[one.FreeBusyStatus], one.Details]),
    [['03-20T09:00Z', 'Busy', null], ['04-03T11:00Z', 'Busy', null]]);
  deepEqual([free.CalendarEvents, ServiceError[unknown.ErrorCode]], [[], 'ErrorMailRecipientNotFound']);
});

step('a delegate reads the calendar', async () => {
  const [mailbox, calendar] = [new Mailbox(address('anna')), folderOf('anna', Known.Calendar)];
  const { Reviewer } = ews.DelegateFolderPermissionLevel;
  await refused(calendarView(chen, calendar), 'ErrorFolderNotFound');
  const delegate = new ews.DelegateUser(address('chen'));
  delegate.Permissions.CalendarFolderPermissionLevel = Reviewer;
  const [added] = await anna.AddDelegates(mailbox, ews.MeetingRequestsDeliveryScope.DelegatesAndMe, [delegate]);
  equal(ServiceError[added.ErrorCode], 'NoError');
  const stored = (await anna.GetDelegates(mailbox, true)).DelegateUserResponses.map((one) => one.DelegateUser);
  deepEqual(stored.map((one) => [one.UserId.PrimarySmtpAddress, one.Permissions.CalendarFolderPermissionLevel]), [[address('chen'), Reviewer]]);
  const items = await calendarView(chen, calendar);
  deepEqual(items.map((one) => one.Subject), ['Review', 'Review']);
  await refused(items[0].Delete(DeleteMode.HardDelete, ews.SendCancellationsMode.SendToNone), 'ErrorAccessDenied');
  await anna.RemoveDelegates(mailbox, [delegate.UserId]);
  await refused(calendarView(chen, calendar), 'ErrorFolderNotFound');
});

step('the meeting is cancelled', async () => {
  await meeting.CancelMeeting();
  await bothSee([]);
});

step('a meeting is declined', async () => {
  const visit = Object.assign(new ews.Appointment(anna), { Subject: 'Visit', Start: spring[0].AddHours(10), End: spring[0].AddHours(11) });
  visit.OptionalAttendees.Add(address('chen'));
  await visit.Save(ews.SendInvitationsMode.SendOnlyToAll);
  await (await received(chen, 'Visit')).Decline(true);
  equal((await received(anna, 'Visit')).ResponseType, ews.MeetingResponseType.Decline);
});

step('a task', async () => {
  const task = Object.assign(new ews.Task(anna), { Subject: 'Order paper', DueDate: time('2030-05-06T00:00:00Z'), Status: ews.TaskStatus.InProgress });
  await task.Save();
  const [stale] = (await list(anna, Known.Tasks)).Items;
  deepEqual([stale.Subject, iso(stale.DueDate).slice(0, 10), stale.Status], ['Order paper', '2030-05-06', ews.TaskStatus.InProgress]);
  task.Status = ews.TaskStatus.Completed;
  await task.Update(NeverOverwrite);
  const done = await ews.Task.Bind(anna, task.Id);
  deepEqual([done.IsComplete, done.PercentComplete], [true, 100]);
  stale.Subject = 'Order ink';
  await refused(stale.Update(NeverOverwrite), 'ErrorIrresolvableConflict');
  await done.Delete(DeleteMode.HardDelete);
  equal((await list(anna, Known.Tasks)).TotalCount, 0);
});

step('a contact with a photo', async () => {
  const [email, phone, home] = [ews.EmailAddressKey.EmailAddress1, ews.PhoneNumberKey.MobilePhone, ews.PhysicalAddressKey.Home];
  const photo = 'iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAAAAAA6fptVAAAACklEQVR4nGNgAAAAAgABSK+kcQAAAABJRU5ErkJggg==';
  const contact = Object.assign(new ews.Contact(anna), { GivenName: 'Zoë', Surname: 'Quill', CompanyName: 'Ink; Paper' });
  contact.EmailAddresses._setItem(email, new ews.EmailAddress('zoe@far.test'));
  contact.PhoneNumbers._setItem(phone, '+49 30 1');
  contact.PhysicalAddresses._setItem(home, Object.assign(new ews.PhysicalAddressEntry(), { City: 'Köln' }));
  contact.SetContactPicture(photo, 'ContactPicture.png');
  await contact.Save();
  const saved = await ews.Contact.Bind(anna, contact.Id);
  saved.PhoneNumbers._setItem(phone, '+49 30 2');
  await saved.Update(NeverOverwrite);
  const read = await ews.Contact.Bind(anna, contact.Id);
  deepEqual([read.GivenName, read.CompanyName, read.EmailAddresses._getItem(email).Address, read.PhoneNumbers._getItem(phone), read.PhysicalAddresses._getItem(home).City],
    ['Zoë', 'Ink; Paper', 'zoe@far.test', '+49 30 2', 'Köln']);
  const picture = read.GetContactPictureAttachment();
  await picture.Load();
  equal(picture.Base64Content, photo);
  deepEqual((await anna.ResolveName('Quill')).GetEnumerator().map((one) => one.Mailbox.Address), ['zoe@far.test']);
});

step('a shared mailbox', async () => {
  const inbox = folderOf('desk', Known.Inbox);
  await message(bob, 'Printer', 'desk').Send();
  const mail = await received(anna, 'Printer', inbox);
  mail.IsRead = true;
  await mail.Update(AlwaysOverwrite);
  const folder = await Folder.Bind(anna, inbox);
  deepEqual([folder.TotalCount, folder.UnreadCount], [1, 0]);
  const fromDesk = (service) => Object.assign(message(service, 'Repaired', 'bob'), { From: new ews.EmailAddress(address('desk')) }).Send();
  await fromDesk(anna);
  equal((await received(bob, 'Repaired')).From.Address, address('desk'));
  await refused(fromDesk(chen), 'ErrorSendAsDenied');
  await refused(Folder.Bind(chen, inbox), 'ErrorFolderNotFound');
  await refused(EmailMessage.Bind(chen, mail.Id), 'ErrorItemNotFound');
});

step('a public folder', async () => {
  const news = async (service) => (await service.FindFolders(Known.PublicFoldersRoot, new ews.FolderView(10))).Folders.find((one) => one.DisplayName === 'News');
  const [writable, readable] = [await news(anna), await news(bob)];
  const { CreateContents, Read } = ews.EffectiveRights;
  deepEqual([writable, readable].map((one) => one.EffectiveRights & (CreateContents | Read)), [CreateContents | Read, Read]);
  await Object.assign(new ews.PostItem(anna), { Subject: 'Summer party', Body: plain('On the roof') }).Save(writable.Id);
  const post = await received(bob, 'Summer party', readable.Id);
  deepEqual([post.Body.Text.trim(), post.From.Address, post.IsDraft], ['On the roof', address('anna'), false]);
  await refused(message(bob, 'Unwanted').Save(readable.Id), 'ErrorAccessDenied');
  await refused(post.Delete(DeleteMode.HardDelete), 'ErrorAccessDenied');
});

step('folder permissions', async () => {
  const bind = (id) => Folder.Bind(anna, id, idOnly(ews.FolderSchema.Permissions));
  const folder = await bind((await createFolder('For Bob')).Id);
  await refused(Folder.Bind(bob, folder.Id), 'ErrorFolderNotFound');
  folder.Permissions.Add(new ews.FolderPermission(address('bob'), ews.FolderPermissionLevel.Reviewer));
  await folder.Update();
  equal((await Folder.Bind(bob, folder.Id)).DisplayName, 'For Bob');
  const stored = (await bind(folder.Id)).Permissions.Items.at(-1);
  deepEqual([stored.UserId.PrimarySmtpAddress, Number(stored.PermissionLevel)], [address('bob'), ews.FolderPermissionLevel.Reviewer]);
});

step('user configuration', async () => {
  const bind = () => ews.UserConfiguration.Bind(anna, 'Options', Known.Inbox, ews.UserConfigurationProperties.All);
  const created = Object.assign(new ews.UserConfiguration(anna), { XmlData: base64('<a/>') });
  created.Dictionary.Add('colour', 'green');
  await created.Save('Options', Known.Inbox);
  const first = await bind();
  first.BinaryData = base64('bytes');
  await first.Update();
  const second = await bind();
  deepEqual([second.Dictionary._getItem('colour'), second.XmlData, second.BinaryData], ['green', base64('<a/>'), base64('bytes')]);
  await second.Delete();
  await refused(bind(), 'ErrorItemNotFound');
});

step('an unsupported operation is an error', async () => {
  await refused(anna.FindConversation(new ews.ConversationIndexedItemView(5), new FolderId(Known.Inbox)), 'ErrorInvalidOperation');
});

step('server time zones', async () => {
  const zones = await anna.GetServerTimeZones();
  const offsets = ['W. Europe', 'India', 'Pacific'].map((name) => zones.find((one) => one.Id === `${name} Standard Time`).BaseUtcOffset.TotalMinutes);
  deepEqual(offsets, [60, 330, -480]);
});
