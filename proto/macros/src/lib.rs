//! Two attributes that turn an `async fn` into a function that returns a boxed future, in a form
//! that compiles quickly. Neither changes when the body runs, or when an argument is dropped.

use proc_macro::TokenStream;
use quote::{ToTokens as _, format_ident, quote};
use syn::visit_mut::{self, VisitMut};
use syn::{
    Block, FnArg, ImplItem, ImplItemFn, ItemImpl, Lifetime, ParenthesizedGenericArguments, Pat,
    Receiver, ReceiverKind, ReturnType, Signature, TypeReference, parse_macro_input, parse_quote,
};

/// Boxes the future of an `async fn` without generic parameters, so that it is compiled once.
/// Otherwise each crate that polls it compiles it again, with all that it awaits.
#[proc_macro_attribute]
pub fn boxed(_: TokenStream, item: TokenStream) -> TokenStream {
    let mut function = parse_macro_input!(item as ImplItemFn);
    match box_future(&mut function) {
        Ok(_) => function.into_token_stream().into(),
        Err(error) => error.into_compile_error().into(),
    }
}

/// Implements a trait that is declared with `#[async_trait]`, in place of that attribute.
///
/// `async_trait` gives each method bounds between lifetimes. Under such bounds rustc does not use
/// its cache, and proves for every method that each type behind `self` is `Send` and `Sync`. That
/// takes most of the broker's type check. These methods have one lifetime, and need no bound.
#[proc_macro_attribute]
pub fn async_impl(_: TokenStream, item: TokenStream) -> TokenStream {
    let mut block = parse_macro_input!(item as ItemImpl);
    for item in &mut block.items {
        if let ImplItem::Fn(method) = item
            && method.sig.asyncness.is_some()
        {
            match box_future(method) {
                Ok(borrows) => declare_lifetimes_of_trait(&mut method.sig, borrows),
                Err(error) => return error.into_compile_error().into(),
            }
        }
    }
    block.into_token_stream().into()
}

/// The trait's method has an early-bound lifetime for each borrow and one for the future, and
/// rustc demands as many here. An empty bound makes a lifetime early-bound.
fn declare_lifetimes_of_trait(signature: &mut Signature, borrows: usize) {
    let span = proc_macro::Span::call_site().into();
    let unused: Vec<_> =
        (0..borrows).map(|index| Lifetime::new(&format!("'life{index}"), span)).collect();
    signature.generics = parse_quote!(<#(#unused,)* 'future>);
    signature.generics.where_clause = Some(parse_quote!(where #(#unused:,)* 'future:));
}

/// Rewrites the function, and returns how many lifetimes its arguments had elided.
fn box_future(function: &mut ImplItemFn) -> syn::Result<usize> {
    let signature = &mut function.sig;
    if signature.asyncness.take().is_none() || !signature.generics.params.is_empty() {
        let rule = "only an `async fn` without generic parameters can be boxed";
        return Err(syn::Error::new_spanned(&signature.ident, rule));
    }
    let mut elided = ElidedLifetimes::default();
    signature.inputs.iter_mut().for_each(|input| elided.visit_fn_arg_mut(input));
    let borrows = elided.count;
    elided.visit_return_type_mut(&mut signature.output);
    let output = match &signature.output {
        ReturnType::Default => quote!(()),
        ReturnType::Type(_, output) => quote!(#output),
    };
    signature.generics = parse_quote!(<'future>);
    signature.output = parse_quote! {
        -> ::std::pin::Pin<Box<dyn ::std::future::Future<Output = #output> + Send + 'future>>
    };
    let bindings = bind_arguments(signature).stmts;
    let body = &function.block;
    function.block.stmts = parse_quote! {
        Box::pin(async move {
            // An async block cannot declare its type, which `?` and coercions need.
            if let Some(output) = None::<#output> {
                return output;
            }
            #(#bindings)*
            #[allow(clippy::diverging_sub_expression, reason = "the body may never return")]
            let output: #output = #body;
            #[allow(unreachable_code, reason = "the body may never return")]
            output
        })
    };
    Ok(borrows)
}

/// Gives each argument a plain name, and returns statements that move it into the future whole.
/// An async block alone takes only what it uses, and would drop an unused permit at once.
fn bind_arguments(signature: &mut Signature) -> Block {
    let bindings = signature.inputs.iter_mut().enumerate().map(|(index, input)| match input {
        FnArg::Receiver(Receiver { self_token, .. }) => quote!(let _whole = &#self_token;),
        FnArg::Typed(argument) => {
            let name = match &*argument.pat {
                Pat::Ident(binding) => binding.ident.clone(),
                _ => format_ident!("argument_{index}"),
            };
            let pattern = std::mem::replace(&mut *argument.pat, parse_quote!(#name));
            quote!(let #name = #name; let #pattern = #name;)
        }
    });
    parse_quote!({ #(#bindings)* })
}

/// Names each elided lifetime `'future`, and counts them.
#[derive(Default)]
struct ElidedLifetimes {
    count: usize,
}

impl VisitMut for ElidedLifetimes {
    fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
        if lifetime.ident == "_" {
            *lifetime = parse_quote!('future);
            self.count += 1;
        }
    }

    fn visit_receiver_mut(&mut self, receiver: &mut Receiver) {
        if let ReceiverKind::Reference(_, lifetime, _) = &mut receiver.kind {
            lifetime.get_or_insert_with(|| parse_quote!('_));
        }
        visit_mut::visit_receiver_mut(self, receiver);
    }

    fn visit_type_reference_mut(&mut self, reference: &mut TypeReference) {
        reference.lifetime.get_or_insert_with(|| parse_quote!('_));
        visit_mut::visit_type_reference_mut(self, reference);
    }

    /// The lifetimes in `Fn(&T)` belong to the callback.
    fn visit_parenthesized_generic_arguments_mut(&mut self, _: &mut ParenthesizedGenericArguments) {
    }
}
