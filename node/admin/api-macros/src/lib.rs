//! The attribute that declares an operation of the admin API. Only `posthouse-api` can use it.
#![forbid(unsafe_code)]

mod signature;

use proc_macro2::{TokenStream, TokenTree};
use quote::{format_ident, quote};
use syn::{
    Expr, Ident, ItemFn, LitStr, Token,
    parse::{Parse, ParseStream},
    parse_macro_input,
};

mod keyword {
    syn::custom_keyword!(without_quorum);
    syn::custom_keyword!(max_body);
}

/// Declares the route, the required permission and the OpenAPI description of a handler.
///
/// ```text
/// #[operation(POST "/queue/{id}/retry", Full, without_quorum, tag = "queue", responses((status = 204)))]
/// ```
///
/// The method, the path and a variant of `Permission` come first. Two options may follow, in this
/// order:
///
/// - `without_quorum` allows a write operation on a node that is cut off from the quorum. It is for
///   operations that change no settings, or that restore a lost quorum.
/// - `max_body = BYTES` replaces the default limit of the request body.
///
/// The remaining arguments are those of `utoipa::path`. If they lack `params`, `request_body` or
/// `responses`, these are derived from the handler's `PathParams`, `Params`, `Input` and `Json` types.
#[proc_macro_attribute]
pub fn operation(
    arguments: proc_macro::TokenStream,
    handler: proc_macro::TokenStream,
) -> proc_macro::TokenStream {
    let declaration = parse_macro_input!(arguments as Declaration);
    let handler = parse_macro_input!(handler as ItemFn);
    expand(&declaration, &handler).into()
}

/// The arguments of the attribute.
struct Declaration {
    method: Ident,
    path: LitStr,
    permission: Ident,
    without_quorum: bool,
    max_body: Option<Expr>,
    /// The arguments for `utoipa::path`.
    description: TokenStream,
}

impl Parse for Declaration {
    fn parse(input: ParseStream<'_>) -> syn::Result<Self> {
        let (method, path) = (input.parse()?, input.parse()?);
        input.parse::<Token![,]>()?;
        let permission = input.parse()?;
        input.parse::<Token![,]>()?;
        let without_quorum = input.parse::<Option<keyword::without_quorum>>()?.is_some();
        if without_quorum {
            input.parse::<Token![,]>()?;
        }
        let mut max_body = None;
        if input.parse::<Option<keyword::max_body>>()?.is_some() {
            input.parse::<Token![=]>()?;
            max_body = Some(input.parse()?);
            input.parse::<Token![,]>()?;
        }
        let description = input.parse()?;
        Ok(Self { method, path, permission, without_quorum, max_body, description })
    }
}

impl Declaration {
    /// Returns whether the description has this argument.
    fn has(&self, argument: &str) -> bool {
        let mut tokens = self.description.clone().into_iter();
        tokens.any(|token| matches!(token, TokenTree::Ident(name) if name == argument))
    }
}

fn expand(declaration: &Declaration, handler: &ItemFn) -> TokenStream {
    let Declaration { method, path, permission, without_quorum, max_body, description } =
        declaration;
    let derived = [
        ("params", signature::params(&handler.sig, &path.value())),
        ("request_body", signature::request_body(&handler.sig)),
        ("responses", signature::responses(&handler.sig)),
    ];
    let derived = derived
        .into_iter()
        .filter_map(|(argument, tokens)| tokens.filter(|_| !declaration.has(argument)));
    let name = &handler.sig.ident;
    let utoipa_method = format_ident!("{}", method.to_string().to_lowercase());
    let utoipa_type = format_ident!("__path_{name}");
    let max_body = max_body.as_ref().map_or(quote!(None), |bytes| quote!(Some(#bytes)));
    quote! {
        #[utoipa::path(#utoipa_method, path = #path, #(#derived,)* #description)]
        #handler

        inventory::submit! {
            crate::operation::Operation {
                method: stringify!(#method),
                path: #path,
                need: crate::Permission::#permission,
                without_quorum: #without_quorum,
                max_body: #max_body,
                filter: axum::routing::MethodFilter::#method,
                handler: crate::operation::ErasedHandler(|request, context| {
                    axum::handler::Handler::call(#name, request, context)
                }),
                describe: crate::operation::describe::<#utoipa_type>,
            }
        }
    }
}
