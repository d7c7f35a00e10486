//! POST: receives an article and hands it to the MTA, which checks and stores it.

use bytes::Buf as _;
use posthouse_directory::key;
use posthouse_mailbox::news::Newsgroup;
use posthouse_memory::{RECEIVING, Share};
use posthouse_mta::{AuthenticatedUser, PostTarget};
use posthouse_smtp_proto::{DataError, DataReader, Rejection, Reply};
use tokio::time::Instant;

use super::{NntpContext, connection::NntpConnection, transport::transfer_timeout};
use crate::session::ClosedError;

impl NntpConnection {
    pub(super) async fn post(&mut self) -> Result<(), ClosedError> {
        let context = self.context.clone();
        let directory = &context.news.directory;
        let account = self.client.account().and_then(|id| directory.account(id));
        let user = context.mta.session_user(&*account.ok_or(ClosedError)?, None);
        let limit = directory.integer(key::MESSAGE_SIZE_LIMIT);
        let limit = user.max_message_size.map_or(limit, |own| own.min(limit));
        let mut memory = Share::default();
        let article = self.receive_article(limit, &mut memory).await?;
        // The transfer can take minutes, so the user's access is checked again.
        if let Some(cause) = self.client.current_end_reason() {
            return self.end_session(cause).await;
        }
        let address = self.client.origin().address;
        let result = match article {
            Ok(article) => context.store_article(address, &user, article).await,
            Err(error) => Err(describe(&Reply::from(error).into())),
        };
        let outcome = if result.is_ok() { "accepted" } else { "refused" };
        metrics::counter!("posthouse_nntp_posts_total", "outcome" => outcome).increment(1);
        match result {
            Ok(()) => self.session.status("240 the article has been stored").await,
            Err(reason) => {
                tracing::info!(target: "mail", user = ?user.name, from = %address, ?reason, "NNTP post refused");
                self.session.status(&format!("441 {reason}")).await
            }
        }
    }

    /// Reads the article to its end, even if it is refused, and adds its share of the memory limit
    /// to `memory`.
    async fn receive_article(
        &mut self,
        limit: u64,
        memory: &mut Share,
    ) -> Result<Result<Vec<u8>, DataError>, ClosedError> {
        let (mut reader, started) = (DataReader::new(limit), Instant::now());
        let mut received = 0_usize;
        loop {
            let input = &mut self.session.sink.input;
            let (used, is_complete) = reader.feed(input);
            input.advance(used);
            received = received.saturating_add(used).min(limit as usize);
            if !RECEIVING.try_resize(memory, reader.buffered_len()) {
                reader.drop_content();
            }
            if is_complete {
                return Ok(reader.finish());
            }
            self.wait_for_input(started + transfer_timeout(received)).await?;
        }
    }
}

impl NntpContext {
    /// Returns when the article is on disk. The error is the reason for the client.
    async fn store_article(
        &self,
        client: std::net::IpAddr,
        user: &AuthenticatedUser,
        article: Vec<u8>,
    ) -> Result<(), String> {
        let groups = self.news.check_post(user.account, &article).await;
        let groups = groups.map_err(|error| error.to_string())?;
        let targets: Vec<_> = groups.iter().map(target).collect();
        let posted = self.mta.post_article(client, user, &targets, article).await;
        posted.map_err(|rejection| describe(&rejection))
    }
}

fn target(group: &Newsgroup) -> PostTarget<'_> {
    PostTarget { name: group.name(), mailbox: group.mailbox(), folder: &group.folder }
}

fn describe(rejection: &Rejection) -> String {
    let text = rejection.reply.parts().2;
    rejection.detail.as_ref().map_or_else(|| text.to_owned(), |detail| format!("{text}: {detail}"))
}
