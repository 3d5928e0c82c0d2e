use proc_macro::TokenStream;

#[proc_macro]
pub fn runs_on_wasip1(_: TokenStream) -> TokenStream {
    cfg!(target_env = "p1").to_string().parse().unwrap()
}
