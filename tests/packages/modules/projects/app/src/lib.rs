use wasm_bindgen::prelude::*;

#[derive(serde::Deserialize)]
struct Order {
    prices: Vec<u32>,
}

#[wasm_bindgen(inline_js = "export function unit() { return 'EUR' }")]
extern "C" {
    fn unit() -> String;
}

#[wasm_bindgen]
pub fn total(order: &str) -> Result<String, JsError> {
    let order: Order = serde_json::from_str(order)?;
    Ok(format!("{} {}", order.prices.iter().sum::<u32>(), unit()))
}

#[wasm_bindgen]
pub fn adder(step: u32) -> JsValue {
    Closure::<dyn Fn(u32) -> u32>::new(move |n| n + step).into_js_value()
}
