//! `posthouse alias conflicts`, `resolve` and `convert`: addresses that several accounts have.

use anyhow::{Context, Result, bail};
use clap::Args;
use posthouse_api_types::{
    AddressConflictList, AddressConflictView, AddressOwnerInput, AddressOwnerView, AliasConversion,
    AliasConversionInput, AliasConversionList,
};
use posthouse_directory::name;
use serde_json::{Value, json};

use super::{CliSession, output::TableColumn};

const CONFLICTS: &[TableColumn<AddressConflictView>] = &[
    ("ADDRESS", |conflict| json!(conflict.address)),
    ("OWNERS", |conflict| conflict.owners.iter().map(label).collect()),
    ("CONVERTIBLE", |conflict| json!(conflict.convertible)),
];

const CONVERSIONS: &[TableColumn<AliasConversion>] = &[
    ("ADDRESS", |conversion| json!(conversion.address)),
    ("FORWARDED TO", |conversion| json!(conversion.to)),
    ("COPY", |conversion| json!(conversion.copy)),
    ("ALSO FORWARDED", |conversion| json!(conversion.also_forwarded)),
];

#[derive(Debug, Args)]
pub struct ConvertArguments {
    /// The address of the alias and the user.
    #[arg(required_unless_present = "all", conflicts_with = "all")]
    address: Option<String>,
    /// Convert all aliases that can be converted.
    #[arg(long)]
    all: bool,
    /// Show the resulting forwarding, and change nothing.
    #[arg(long)]
    dry_run: bool,
}

fn label(owner: &AddressOwnerView) -> String {
    match owner.id {
        Some(_) => format!("{} {}", owner.kind, owner.name),
        None => "an account in another domain".to_owned(),
    }
}

pub(super) async fn list(session: &CliSession) -> Result<()> {
    let list = session.get_as::<AddressConflictList>("address-conflicts").await?;
    session.print_rows(&list.json, &list.items, None, CONFLICTS)
}

pub(super) async fn resolve(session: &CliSession, address: &str, wanted: &str) -> Result<()> {
    let list = session.get_as::<AddressConflictList>("address-conflicts").await?;
    let conflict = list.items.iter().find(|one| name::is_same(&one.address, address));
    let conflict = conflict.with_context(|| format!("{address} does not have several owners"))?;
    let visible = || conflict.owners.iter().filter_map(|one| Some((one.id?, one)));
    let named = visible().filter(|(id, one)| {
        let local = one.name.rsplit_once('@').map_or("", |(local, _)| local);
        let id = id.to_string();
        let names = [one.kind.as_str(), one.name.as_str(), local, id.as_str()];
        names.iter().any(|name| name::is_same(name, wanted))
    });
    let [(owner, view)] = named.collect::<Vec<_>>()[..] else {
        let all: Vec<_> = visible().map(|(id, one)| format!("{} ({id})", label(one))).collect();
        bail!("{wanted} does not name exactly one of the owners: {}", all.join(", "));
    };
    let input = AddressOwnerInput { address: conflict.address.clone(), owner };
    session.post("address-conflicts/resolve", &input).await?;
    session.print_success(&format!("{address} belongs only to the {}.", label(view)), &Value::Null)
}

pub(super) async fn convert(session: &CliSession, arguments: ConvertArguments) -> Result<()> {
    let ConvertArguments { address, all, dry_run } = arguments;
    let input = AliasConversionInput { address: address.filter(|_| !all), dry_run };
    let list = session.post_as::<AliasConversionList>("address-conflicts/convert", &input).await?;
    session.override_changed(!dry_run && !list.items.is_empty());
    session.print_rows(&list.json, &list.items, None, CONVERSIONS)?;
    session.print_outcome("The aliases were converted.");
    Ok(())
}
