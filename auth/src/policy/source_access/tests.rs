use std::sync::Arc;

use posthouse_directory::{
    Account, AccountKind, Rights, SourceAttributes, SourceId, SourcePassword, key, new_id,
};
use tempfile::TempDir;
use zeroize::Zeroizing;

use super::*;
use crate::{
    ApiTokenError, BlockKind, Identity, NewApiToken, Service,
    directory_access::DirectoryAccess,
    fake::{MemoryDirectory, authenticator, mapped, origin},
};

const HOUR: u64 = 3_600_000;

struct Fixture {
    fake: Arc<MemoryDirectory>,
    auth: Authenticator,
    anna: Arc<Account>,
    _folder: TempDir,
}

fn actor() -> Actor {
    Actor::System("test".to_owned())
}

impl Fixture {
    async fn new() -> Self {
        let fake = MemoryDirectory::new();
        let (auth, folder) = authenticator(fake.clone()).await;
        let anna = mapped("anna", SourceId(new_id()), "anna@AD.EXAMPLE.TEST");
        fake.put(anna.clone());
        Self { fake, auth, anna: Arc::new(anna), _folder: folder }
    }

    async fn store(&self, access: SourceAccess) {
        let attributes = SourceAttributes { access, ..SourceAttributes::default() };
        self.fake.change(actor(), attributes.set(self.anna.id)).await.unwrap();
    }

    /// Returns the record of a sync that read `set` this many milliseconds ago.
    fn after_read(&self, set: PasswordSet, ago: u64) -> SourcePassword {
        let known = self.auth.source_access(self.anna.id).password;
        SourcePassword::after_read(known, set, Timestamp(self.auth.inner.now().0 - ago), false)
    }

    async fn sync(&self, set: PasswordSet, ago: u64) {
        let password = Some(self.after_read(set, ago));
        self.store(SourceAccess { password, ..SourceAccess::default() }).await;
    }

    fn login(&self, mechanism: Mechanism, app_password: bool) -> Result<Identity, AuthError> {
        let credential = app_password.then(|| CredentialId(new_id()));
        let from = origin(Service::Imap, true);
        self.auth.inner.admission.admit_account(self.anna.clone(), mechanism, &from, credential)
    }

    /// Returns whether a password, NTLM, a ticket, an app password and a passkey are admitted.
    fn admitted(&self) -> [bool; 5] {
        use Mechanism::{Gssapi, Ntlm, Passkey, Plain};
        [(Plain, false), (Ntlm, false), (Gssapi, false), (Plain, true), (Passkey, false)]
            .map(|(mechanism, app_password)| self.login(mechanism, app_password).is_ok())
    }

    fn continues(&self, identity: &Identity) -> bool {
        self.auth.inner.validate_grant(&identity.grant).is_ok()
    }
}

fn at(time: u64) -> PasswordSet {
    PasswordSet::At(Timestamp(time))
}

#[tokio::test]
async fn new_password_ends_sessions_and_tickets_but_the_first_read_does_not() {
    let fixture = Fixture::new().await;
    let ticket = |set_at| fixture.auth.inner.check_ticket_password(fixture.anna.id, set_at);
    let session = fixture.login(Mechanism::Plain, false).unwrap();
    fixture.sync(at(10), 0).await;
    assert!(fixture.continues(&session) && ticket(Some(Timestamp(5))).is_ok());
    fixture.sync(at(20), 0).await;
    assert!(!fixture.continues(&session));
    assert!(fixture.continues(&fixture.login(Mechanism::Plain, false).unwrap()));
    assert_eq!(ticket(Some(Timestamp(10))), Err(AuthError::OutdatedTicket));
    assert_eq!(
        [None, Some(Timestamp(20)), Some(Timestamp(30))].map(ticket),
        [Ok(()), Ok(()), Ok(())]
    );
}

#[tokio::test]
async fn new_password_ends_app_passwords_and_api_tokens() {
    let fixture = Fixture::new().await;
    let (auth, anna, from) = (&fixture.auth, fixture.anna.id, origin(Service::Imap, true));
    let mut administrator = Account::clone(&fixture.anna);
    if let AccountKind::User(user) = &mut administrator.kind {
        user.rights = Rights::Full;
    }
    fixture.fake.put(administrator);
    fixture.fake.set(key::LOCKOUT_ACCOUNT, 2);
    let create = async |name: &str| {
        let (name, networks) = (name.to_owned(), Vec::new());
        let password = auth.create_app_password(actor(), anna, &name, Vec::new()).await.unwrap().1;
        let token = NewApiToken { name, role: Rights::Full, networks, valid_days: 1 };
        (password, auth.create_api_token(actor(), anna, token).await.unwrap().1)
    };
    let errors = async |(password, token): &(Zeroizing<String>, Zeroizing<String>)| {
        let by_password = auth.verify_password("anna", password, &from).await;
        (by_password.err(), auth.verify_api_token(token, &from).err())
    };
    let old = create("old").await;
    fixture.sync(at(10), 0).await;
    assert_eq!(errors(&old).await, (None, None), "the first read is no change");
    fixture.sync(at(20), 0).await;
    // A device that keeps trying does not lock the account.
    for _ in 0..3 {
        let outdated = (Some(AuthError::OutdatedCredential), Some(ApiTokenError::Outdated));
        assert_eq!(errors(&old).await, outdated);
    }
    assert!(auth.app_passwords(anna).is_empty());
    assert!(auth.api_tokens(anna)[0].expires <= auth.inner.now());
    assert_eq!(errors(&create("new").await).await, (None, None));
}

#[tokio::test]
async fn outdated_app_passwords_make_room_for_new_ones() {
    let fixture = Fixture::new().await;
    let create = || fixture.auth.create_app_password(actor(), fixture.anna.id, "phone", Vec::new());
    fixture.sync(at(10), 0).await;
    for time in [20, 30] {
        for _ in 0..50 {
            create().await.unwrap();
        }
        assert!(create().await.is_err());
        fixture.sync(at(time), 0).await;
    }
}

#[tokio::test]
async fn ntlm_login_in_the_valid_untils_with_it() {
    for (mechanism, changed_ago, ends) in
        [(Mechanism::Ntlm, 0, true), (Mechanism::Ntlm, HOUR, false), (Mechanism::Plain, 0, false)]
    {
        let fixture = Fixture::new().await;
        fixture.sync(at(10), 0).await;
        fixture.sync(at(20), changed_ago).await;
        let mut session = fixture.login(mechanism, false).unwrap();
        assert!(fixture.continues(&session));
        // An hour passes.
        session.grant.valid_until.iter_mut().for_each(|end| end.0 -= HOUR);
        assert_eq!(fixture.continues(&session), !ends, "{mechanism:?} {changed_ago}");
    }
}

#[tokio::test]
async fn session_survives_only_its_own_password_change() {
    for (changes, survives) in [
        (&[at(HOUR)][..], true),
        (&[at(HOUR), at(HOUR + 1)], false),
        (&[at(2 * HOUR)], false),
        (&[PasswordSet::MustChange], false),
    ] {
        let fixture = Fixture::new().await;
        fixture.sync(at(10), 0).await;
        let mut session = fixture.login(Mechanism::Password, false).unwrap();
        session.grant.own_password_change = Some(Timestamp(HOUR));
        for set in changes {
            fixture.sync(*set, 0).await;
        }
        assert_eq!(fixture.continues(&session), survives, "{changes:?}");
    }
}

#[tokio::test]
async fn pending_password_change_applies_before_the_sync_has_stored_it() {
    let fixture = Fixture::new().await;
    fixture.sync(at(10), 0).await;
    let earlier = fixture.login(Mechanism::Plain, false).unwrap();
    let password = fixture.after_read(at(20), 0);
    let block =
        fixture.auth.new_block(fixture.anna.id, BlockKind::NewPassword { password }, actor());
    fixture.auth.blocks().merge(vec![block.clone()]).await.unwrap();
    let later = fixture.login(Mechanism::Plain, false).unwrap();
    assert!(!fixture.continues(&earlier) && fixture.continues(&later));
    fixture.store(SourceAccess { password: Some(password), ..SourceAccess::default() }).await;
    fixture.fake.change(actor(), block.settle()).await.unwrap();
    fixture.auth.blocks().remove_settled().await.unwrap();
    assert!(!fixture.continues(&earlier) && fixture.continues(&later));
}

#[tokio::test]
async fn missing_user_is_admitted_only_by_the_directory() {
    let fixture = Fixture::new().await;
    let earlier = fixture.login(Mechanism::Plain, false).unwrap();
    let missing =
        |since| SourceAccess { missing_since: Some(Timestamp(since)), ..SourceAccess::default() };
    fixture.store(missing(1)).await;
    assert_eq!(fixture.admitted(), [true, true, false, false, false]);
    let later = fixture.login(Mechanism::Plain, false).unwrap();
    assert!(!fixture.continues(&earlier) && fixture.continues(&later));
    fixture.store(SourceAccess::default()).await;
    assert!(fixture.continues(&earlier) && fixture.admitted() == [true; 5]);
    fixture.store(missing(2)).await;
    assert!(!fixture.continues(&later));
}

#[tokio::test]
async fn user_with_an_unreadable_state_is_admitted_only_by_the_directory_and_for_a_limited_time() {
    let fixture = Fixture::new().await;
    let earlier = fixture.login(Mechanism::Plain, false).unwrap();
    fixture.store(SourceAccess { is_state_unreadable: true, ..SourceAccess::default() }).await;
    assert_eq!(fixture.admitted(), [true, true, true, false, true]);
    let mut later = fixture.login(Mechanism::Gssapi, false).unwrap();
    assert!(!fixture.continues(&earlier) && fixture.continues(&later));
    later.grant.valid_until.iter_mut().for_each(|end| end.0 -= 10 * HOUR);
    assert!(!fixture.continues(&later));
}

#[tokio::test]
async fn reported_password_is_refused_until_no_controller_accepts_it() {
    for (changed_ago, expected) in [
        (None, [false, false, false, true, true]),
        (Some(0), [true, false, true, true, true]),
        (Some(HOUR), [true; 5]),
    ] {
        let fixture = Fixture::new().await;
        fixture.sync(at(10), 0).await;
        fixture.auth.report_password(actor(), fixture.anna.id).await.unwrap();
        if let Some(ago) = changed_ago {
            fixture.sync(at(20), ago).await;
        }
        assert_eq!(fixture.admitted(), expected, "{changed_ago:?}");
        assert_eq!(fixture.auth.is_password_reported(fixture.anna.id), changed_ago.is_none());
    }
}
