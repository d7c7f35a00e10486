//! Derives arguments of `utoipa::path` from the signature of a handler.

use proc_macro2::TokenStream;
use quote::quote;
use syn::{FnArg, GenericArgument, PathArguments, ReturnType, Signature, Type};

/// Pairs the `{names}` in `path` with the types in `PathParams`, and appends the type in `Params`.
pub(crate) fn params(signature: &Signature, path: &str) -> Option<TokenStream> {
    let names = path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
    let types = match extracted(signature, "PathParams") {
        Some(Type::Tuple(tuple)) => tuple.elems.iter().collect(),
        other => Vec::from_iter(other),
    };
    let in_path = names.zip(types).map(|(name, kind)| quote!((#name = #kind, Path)));
    let all: Vec<_> =
        in_path.chain(extracted(signature, "Params").map(|kind| quote!(#kind))).collect();
    (!all.is_empty()).then(|| quote!(params(#(#all),*)))
}

pub(crate) fn request_body(signature: &Signature) -> Option<TokenStream> {
    extracted(signature, "Input").map(|kind| quote!(request_body = #kind))
}

/// Describes a handler that returns `Json<T>` or `Result<Json<T>, _>`.
pub(crate) fn responses(signature: &Signature) -> Option<TokenStream> {
    let ReturnType::Type(_, returned) = &signature.output else { return None };
    let body = wrapped(wrapped(returned, "Result").unwrap_or(returned), "Json")?;
    Some(quote!(responses((status = 200, body = #body))))
}

/// Returns `T` if the handler has a parameter of the type `extractor<T>`.
fn extracted<'a>(signature: &'a Signature, extractor: &str) -> Option<&'a Type> {
    signature.inputs.iter().find_map(|input| match input {
        FnArg::Typed(parameter) => wrapped(&parameter.ty, extractor),
        FnArg::Receiver(_) => None,
    })
}

/// Returns `T` if `kind` is `wrapper<T, ...>`.
fn wrapped<'a>(kind: &'a Type, wrapper: &str) -> Option<&'a Type> {
    let Type::Path(kind) = kind else { return None };
    let segment = kind.path.segments.last().filter(|segment| segment.ident == wrapper)?;
    let PathArguments::AngleBracketed(arguments) = &segment.arguments else { return None };
    match arguments.args.first()? {
        GenericArgument::Type(inner) => Some(inner),
        _ => None,
    }
}
