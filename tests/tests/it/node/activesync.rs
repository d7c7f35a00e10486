//! Tests ActiveSync on real nodes with the simulated phone.

mod concurrent;
mod devices;
mod folders;
mod mail;
mod objects;
mod push;
mod requests;

use anyhow::{Context, Result};
use posthouse_tests::{
    activesync::{
        Connection, Element, HttpResponse, Phone,
        tags::{air_sync, move_items, ping},
        wbxml::Tag,
    },
    node::{PASSWORD, TestNode},
    wire::{Imap, LineStream},
};

fn imap(node: &TestNode, user: &str) -> Result<Imap> {
    Imap::login(node.port("imaps"), &node.ca(), user, PASSWORD)
}

/// Appends a message that arrived `age` days ago.
fn append(imap: &mut Imap, folder: &str, subject: &str, age: i64, body: &str) -> Result<()> {
    let arrived = jiff::Timestamp::now() - jiff::SignedDuration::from_hours(24 * age);
    let message = format!("From: carla@paper.example\r\nSubject: {subject}\r\n\r\n{body}\r\n");
    let date = arrived.strftime("%d-%b-%Y %H:%M:%S +0000");
    imap.ok(&format!("APPEND \"{folder}\" \"{date}\" {{{}+}}\r\n{message}", message.len()))
        .map(drop)
}

/// Sets up a phone of Anna's with a version and a device type.
fn phone_with(node: &TestNode, version: &'static str, device_type: &str) -> Result<Phone> {
    let connection =
        Connection::new(node, "anna", &format!("{device_type}{}", version.replace('.', "")))?;
    Phone::new(Connection { version, device_type: device_type.into(), ..connection }).provisioned()
}

/// Returns the tags of the commands in a Sync response's collection.
pub(crate) fn commands(collection: &Element) -> Vec<Tag> {
    let all = collection.child(air_sync::Commands).map_or(&[][..], Element::children);
    all.iter().map(|command| command.tag).collect()
}

/// Returns the status of each response to the client's commands.
fn statuses(collection: &Element) -> Vec<u16> {
    let all = collection.child(air_sync::Responses).map_or(&[][..], Element::children);
    all.iter().filter_map(|response| response.parse(air_sync::Status)).collect()
}

/// Moves an item, and returns its new id.
fn move_item(phone: &Phone, item: &str, from: &str, to: &str) -> Result<String> {
    let fields = [
        move_items::SrcMsgId.text(item),
        move_items::SrcFldId.text(from),
        move_items::DstFldId.text(to),
    ];
    let response = phone.send(&move_items::MoveItems.of([move_items::Move.of(fields)]))?;
    let id = response.at(&[move_items::Response, move_items::DstMsgId]);
    Ok(id.with_context(|| format!("{response:?}"))?.as_text().into())
}

/// Reads the response to a Ping: its status and its folders.
pub(crate) fn ping_result(stream: LineStream) -> Result<(u16, Vec<String>)> {
    let response = HttpResponse::read(stream)?.document()?.context("no body")?;
    let folders = response.child(ping::Folders).map_or(&[][..], Element::children);
    let folders = folders.iter().map(|folder| folder.as_text().to_owned()).collect();
    Ok((response.parse(ping::Status).context("no status")?, folders))
}

/// Starts a Ping, and returns once the node has that many waiting requests.
pub(crate) fn waiting_ping(
    node: &TestNode,
    phone: &Phone,
    ids: &[&str],
    count: usize,
) -> Result<LineStream> {
    let stream = phone.connection.start_command(&Phone::ping_request(ids, 900))?;
    wait_for_waiting(node, count)?;
    Ok(stream)
}

fn wait_for_waiting(node: &TestNode, count: usize) -> Result<()> {
    posthouse_tests::cluster::wait(posthouse_tests::cluster::TIMEOUT, || {
        let expected = format!("posthouse_activesync_waiting_requests {count}");
        node.get("/metrics")?.lines().find(|line| *line == expected).map(drop).context(expected)
    })
}
