use extism_pdk::{FnResult, plugin_fn};

#[plugin_fn]
pub fn shout(text: String) -> FnResult<String> {
    Ok(text.to_uppercase())
}
