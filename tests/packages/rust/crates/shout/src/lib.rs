use proc_macro::TokenStream;

/// Expands to a variable that the caller's build script has set.
#[proc_macro]
pub fn shout(name: TokenStream) -> TokenStream {
    std::env::var(name.to_string().to_uppercase()).expect("no such variable").parse().unwrap()
}
