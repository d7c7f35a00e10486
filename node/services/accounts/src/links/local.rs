//! Unlinks accounts from their directory entries.

use std::sync::Arc;

use posthouse_api_types::{ConvertedSetting, DirectoryState, MakeLocalInput, MakeLocalResult};
use posthouse_auth::{Service, generate_password};
use posthouse_directory::{
    Account, AccountEntry, AccountId, AccountKind, AccountOrigin, AccountState, Change,
    ChangeError, ChangeRefusedError, Delegate, Directory, Forward, ForwardTo, Forwarding,
    SenderRestrictions, SourceAttributes, SourceId,
};

use super::{check_permitted, has_placeholder_name, rule_values, source_name, view};
use crate::{AccountError, AdminContext, directory_state::UserStates, removal};

/// Makes accounts local, each in a change of its own, and returns a result for each.
pub async fn make_local(
    context: &AdminContext,
    input: &MakeLocalInput,
) -> Result<Vec<MakeLocalResult>, AccountError> {
    check_permitted(context)?;
    let accounts = select(&context.directory, input)?;
    if let Some((password, account)) = input.password.as_ref().zip(accounts.first())
        && let Some(problem) = context.auth.new_password_problem(account, password).await
    {
        return Err(AccountError::invalid("password", problem));
    }
    let mut results: Vec<MakeLocalResult> = Vec::new();
    let mut outage: Option<String> = None;
    for account in accounts {
        let mut result = MakeLocalResult {
            account: view(&context.directory, &account),
            enabled: false,
            converted: Vec::new(),
            password: None,
            problem: outage.clone(),
        };
        // The passwords of the earlier accounts must reach the caller despite an error.
        if outage.is_none()
            && let Err(error) = convert(context, &account, input, &mut result).await
        {
            result.problem = Some(error.to_string());
            if matches!(&error, AccountError::Directory(it) if !matches!(it, ChangeError::Refused(_)))
            {
                outage = Some(format!("not attempted, because {error}"));
            }
        }
        results.push(result);
    }
    Ok(results)
}

fn select(
    directory: &Directory,
    input: &MakeLocalInput,
) -> Result<Vec<Arc<Account>>, AccountError> {
    let ids: Vec<AccountId> = match (input.source.map(SourceId), input.accounts.is_empty()) {
        (None, false) => input.accounts.iter().copied().map(AccountId).collect(),
        (Some(source), true) => {
            source_name(directory, source)
                .ok_or_else(|| AccountError::unknown("source", "source"))?;
            directory.accounts_of(source).iter().map(AccountEntry::id).collect()
        }
        _ => {
            let text = "specify either accounts or a directory connection";
            return Err(AccountError::invalid("accounts", text));
        }
    };
    // In bulk, either would also let in those who have left.
    for (field, is_given) in [("password", input.password.is_some()), ("enable", input.enable)] {
        if is_given && input.accounts.len() != 1 {
            return Err(AccountError::invalid(field, "this is possible only for a single account"));
        }
    }
    if !input.dry_run && ids.len() > MakeLocalInput::MAX_ACCOUNTS {
        let max = MakeLocalInput::MAX_ACCOUNTS;
        let text = format!("at most {max} accounts can be made local in one request");
        return Err(AccountError::invalid("accounts", text));
    }
    let find =
        |id| directory.account(id).ok_or_else(|| AccountError::unknown("account", "accounts"));
    ids.into_iter().map(find).collect()
}

fn check(context: &AdminContext, account: &Account) -> Result<(), AccountError> {
    context.caller.check_not_token_owner(account.id)?;
    removal::check_not_being_removed(context, account.id)?;
    super::check_not_blocked(context, account)?;
    let problem = if account.origin == AccountOrigin::Local {
        "the account is local already"
    } else if has_placeholder_name(account) {
        "the account has a placeholder name; resolve its conflict first"
    } else {
        return Ok(());
    };
    Err(ChangeRefusedError::Invalid(problem.to_owned()).into())
}

async fn convert(
    context: &AdminContext,
    account: &Account,
    input: &MakeLocalInput,
    result: &mut MakeLocalResult,
) -> Result<(), AccountError> {
    // An earlier account of the request may have changed this one.
    let current = context.directory.account(account.id);
    let current = current.ok_or_else(|| AccountError::not_found("account"))?;
    let account: &Account = &current;
    check(context, account)?;
    let id = account.id;
    let mut changes = vec![Change::IfUnchanged { account: id, changed: account.changed }];
    let ruled = rule_values::keep(context, account)?;
    result.converted.extend((!ruled.is_empty()).then_some(ConvertedSetting::RuleValues));
    changes.extend(ruled);
    changes.push(Change::MakeLocal(id));
    for (setting, change) in local_settings(context, account)? {
        result.converted.push(setting);
        changes.push(change);
    }
    let state = local_state(context, account, input.enable);
    result.enabled = state.is_in_use();
    if state != account.state && (input.enable || account.state.is_in_use()) {
        changes.push(Change::SetState { account: id, state: state.clone() });
    }
    if input.dry_run {
        return Ok(());
    }
    let mut generated = None;
    if account.user().is_some() {
        changes.extend(context.auth.unlink_changes(id));
        generated =
            (input.password.is_none() && state == AccountState::Enabled).then(generate_password);
        let password = input.password.as_ref().or(generated.as_ref());
        if let Some(password) = password.filter(|_| !account.is_shared_mailbox()) {
            changes.extend(password_changes(context, account, password, input.must_change).await);
        }
    }
    context.directory.change(context.caller.actor.clone(), Change::All(changes)).await?;
    result.password = generated;
    Ok(())
}

/// Returns the resulting state. A user whom the directory shuts out stays disabled, even if that is
/// not yet stored in the account.
fn local_state(context: &AdminContext, account: &Account, enable: bool) -> AccountState {
    let states =
        UserStates::of(&context.directory, &context.auth, account, context.env.clock.now());
    let is_shut_out =
        matches!(states.directory, Some(DirectoryState::Disabled | DirectoryState::Missing));
    match account.state {
        AccountState::SharedMailbox => AccountState::SharedMailbox,
        _ if enable => AccountState::Enabled,
        AccountState::Enabled if !is_shut_out => AccountState::Enabled,
        _ => AccountState::Disabled("was disabled when it was made local".to_owned()),
    }
}

async fn password_changes(
    context: &AdminContext,
    account: &Account,
    password: &str,
    must_change: bool,
) -> Vec<Change> {
    let password = context.auth.new_password(password).await.must_change(must_change);
    let mut local = Account { origin: AccountOrigin::Local, ..account.clone() };
    let derived = password.apply_to(&mut local);
    let verifier = local.user().and_then(|user| user.password.clone());
    let set = verifier.map(|verifier| Change::SetPassword { account: account.id, verifier });
    set.into_iter().chain(derived).collect()
}

/// Returns the changes that preserve what the entry supplies, unless a local value overrides it.
fn local_settings(
    context: &AdminContext,
    account: &Account,
) -> Result<Vec<(ConvertedSetting, Change)>, AccountError> {
    let (directory, id) = (&context.directory, account.id);
    let attributes = directory.source_attributes(id);
    let mut settings = Vec::new();
    let restrictions = &attributes.sender_restrictions;
    if !restrictions.is_unrestricted() && directory.local_sender_restrictions(id)?.is_none() {
        // Only those of a group can be edited, so any others would stay for ever.
        settings.push(match account.kind {
            AccountKind::Group(_) => (
                ConvertedSetting::SenderRestrictions,
                SenderRestrictions::set(id, Some(restrictions)),
            ),
            _ => (ConvertedSetting::AnySender, SenderRestrictions::set(id, None)),
        });
    }
    if let Some(forward) = attributes.forward.filter(|_| account.user().is_some())
        && !directory.contains::<Forwarding>(id)
        && let Some(forwarding) = local_forwarding(directory, forward)
    {
        settings.push((ConvertedSetting::Forwarding, Change::put(id, &forwarding)));
    }
    let known = directory.delegates_of(id);
    let members = attributes.delegates.into_iter();
    let members = members.filter(|one| !known.contains(one) && directory.entry(*one).is_some());
    let grants: Vec<_> =
        members.map(|delegate| Delegate { owner: id, delegate }.set(true)).collect();
    if account.is_shared_mailbox() && !grants.is_empty() {
        settings.push((ConvertedSetting::Members, Change::All(grants)));
    }
    if attributes.without_mailbox && account.addresses.is_empty() {
        let mut disabled = context.auth.disabled_services(id);
        for service in Service::ALL.iter().filter(|it| !matches!(it, Service::Http | Service::Ldap))
        {
            disabled.set_enabled(*service, false);
        }
        let hide = Change::SetPublished { account: id, published: false };
        // Otherwise the name of a local user would become an address.
        let no_mail = SourceAttributes { without_mailbox: true, ..Default::default() }.set(id);
        let changes = vec![disabled.put(id), hide, no_mail];
        settings.push((ConvertedSetting::WithoutMailbox, Change::All(changes)));
    }
    Ok(settings)
}

/// Returns `None` if the target has no address, so that no mail reaches it.
fn local_forwarding(directory: &Directory, Forward { to, copy }: Forward) -> Option<Forwarding> {
    let address = match to {
        ForwardTo::Address(address) => address,
        ForwardTo::Account(id) => directory.address_of(&*directory.account(id)?)?,
    };
    Some(Forwarding { to: vec![address], copy })
}
