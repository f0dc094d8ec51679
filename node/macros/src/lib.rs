//! `#[async_impl]`, which implements an `#[async_trait]` trait and compiles faster than `#[async_trait]` does.
//!
//! `#[async_trait]` gives each method lifetime bounds. Under such bounds rustc caches no proof of `Send`, so it proves
//! that again in each method, for all that the future holds (rust-lang/rust#87012). Our futures hold the whole `State`.
//! This attribute moves each body into a method without bounds. A call still allocates once.

use proc_macro2::{Span, TokenStream};
use quote::{format_ident, quote};
use syn::{FnArg, ImplItem, ImplItemFn, ItemImpl, Lifetime, Path, ReceiverKind, ReturnType, Type, parse_quote};

/// Applies to an `impl` without generics. Its async methods take `&self` or `&mut self`, and a parameter may borrow
/// only as `&T`.
#[proc_macro_attribute]
pub fn async_impl(_: proc_macro::TokenStream, input: proc_macro::TokenStream) -> proc_macro::TokenStream {
    let mut block = syn::parse_macro_input!(input as ItemImpl);
    let (implemented, _) = block.trait_.as_ref().expect("the impl of a trait");
    for item in &mut block.items {
        if let ImplItem::Fn(method) = item
            && method.sig.asyncness.is_some()
        {
            *item = ImplItem::Verbatim(forward(method, implemented, &block.self_ty));
        }
    }
    quote!(#block).into()
}

/// Returns a method with the signature that `#[async_trait]` declares, which calls the body in a local trait.
fn forward(method: &ImplItemFn, implemented: &Path, own_type: &Type) -> TokenStream {
    let ImplItemFn { attrs, sig, block, .. } = method;
    let receiver = sig.receiver().expect("a method");
    let ReceiverKind::Reference(_, _, mutable) = &receiver.kind else { panic!("a method that borrows `self`") };
    let (name, this) = (&sig.ident, receiver.self_token);
    let output = match &sig.output {
        ReturnType::Type(_, output) => quote!(#output),
        ReturnType::Default => quote!(()),
    };
    let mut lifetimes: Vec<Lifetime> = vec![parse_quote!('life0)];
    let (mut names, mut patterns, mut outer_types, mut inner_types) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for parameter in &sig.inputs {
        let FnArg::Typed(parameter) = parameter else { continue };
        let (mut outer, mut inner) = (Type::clone(&parameter.ty), Type::clone(&parameter.ty));
        if let (Type::Reference(outer), Type::Reference(inner)) = (&mut outer, &mut inner) {
            lifetimes.push(Lifetime::new(&format!("'life{}", lifetimes.len()), Span::call_site()));
            (outer.lifetime, inner.lifetime) = (lifetimes.last().cloned(), Some(parse_quote!('call)));
        }
        names.push(format_ident!("argument_{}", names.len()));
        patterns.push(&parameter.pat);
        outer_types.push(outer);
        inner_types.push(inner);
    }
    let future = quote!(::core::future::Future<Output = #output> + ::core::marker::Send);
    quote! {
        #(#attrs)*
        fn #name<#(#lifetimes,)* 'async_trait>(&'life0 #mutable #this, #(#names: #outer_types),*)
            -> ::core::pin::Pin<Box<dyn #future + 'async_trait>>
        where
            #(#lifetimes: 'async_trait,)*
            Self: 'async_trait,
        {
            trait MethodBody: #implemented {
                fn method_body<'call>(&'call #mutable #this, #(#names: #inner_types),*)
                    -> ::core::pin::Pin<Box<dyn #future + 'call>>;
            }
            #[allow(unreachable_code, clippy::diverging_sub_expression, clippy::let_unit_value)]
            impl MethodBody for #own_type {
                fn method_body<'call>(&'call #mutable #this, #(#patterns: #inner_types),*)
                    -> ::core::pin::Pin<Box<dyn #future + 'call>>
                {
                    Box::pin(async move {
                        // This gives the body's `return` and `?` their type.
                        if let Some(output) = None::<#output> {
                            return output;
                        }
                        let output: #output = #block;
                        output
                    })
                }
            }
            MethodBody::method_body(#this, #(#names),*)
        }
    }
}
