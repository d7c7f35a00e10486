//! Contacts: address book entries for people who have no mailbox.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_accounts::account;
use posthouse_api_macros::operation;
use posthouse_api_types::{ContactInput, ContactPage, ContactView, PersonView};
use posthouse_directory::{Account, AccountKind, Person};
use uuid::Uuid;

use super::accounts::{self, Page};
use crate::{
    Caller, HttpContext, Input, Problem,
    problem::{Params, PathParams},
};

fn contact_view(context: &HttpContext, account: &Account) -> ContactView {
    let none = Person::default();
    let person = match &account.kind {
        AccountKind::Contact(person) => person,
        _ => &none,
    };
    ContactView {
        account: accounts::account_view(context, account),
        person: PersonView::from(person),
    }
}

fn kind(input: &ContactInput) -> Result<AccountKind, Problem> {
    Ok(AccountKind::Contact(account::validate_person(&input.person)?))
}

/// Lists contacts.
#[operation(GET "/contacts", SeeAccounts, tag = "contacts")]
async fn list_contacts(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(page): Params<Page>,
) -> Json<ContactPage> {
    let (found, total) = accounts::list(&context, &caller, "contact", &page);
    let items = found.iter().map(|account| contact_view(&context, account)).collect();
    Json(ContactPage { items, total })
}

/// Returns a contact.
#[operation(GET "/contacts/{id}", SeeAccounts, tag = "contacts")]
async fn get_contact(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<ContactView>, Problem> {
    let account = accounts::find(&context, &caller, "contact", id)?;
    Ok(Json(contact_view(&context, &account)))
}

/// Creates a contact.
#[operation(POST "/contacts", ChangeAccounts, tag = "contacts",
    responses((status = 201, body = ContactView)))]
async fn create_contact(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<ContactInput>,
) -> Result<(StatusCode, Json<ContactView>), Problem> {
    let kind = kind(&input)?;
    let account = account::build(&context.admin(&caller), None, &input.account, kind)?;
    let account = account::put(&context.admin(&caller), account).await?;
    Ok((StatusCode::CREATED, Json(contact_view(&context, &account))))
}

/// Updates a contact.
#[operation(PUT "/contacts/{id}", ChangeAccounts, tag = "contacts")]
async fn update_contact(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<ContactInput>,
) -> Result<Json<ContactView>, Problem> {
    let before = accounts::find_modifiable(&context, &caller, "contact", id)?;
    let kind = kind(&input)?;
    let account = account::build(&context.admin(&caller), Some(&before), &input.account, kind)?;
    let account = account::replace(&context.admin(&caller), &before, account).await?;
    Ok(Json(contact_view(&context, &account)))
}

/// Removes a contact.
#[operation(DELETE "/contacts/{id}", ChangeAccounts, tag = "contacts",
    responses((status = 204, description = "Removed")))]
async fn remove_contact(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    let account = accounts::find_modifiable(&context, &caller, "contact", id)?;
    account::remove(&context.admin(&caller), &account).await?;
    Ok(StatusCode::NO_CONTENT)
}
