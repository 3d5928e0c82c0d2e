use soroban_sdk::{Env, IntoVal as _, symbol_short};

#[test]
fn host_runs_the_module_from_assize() {
    let env = Env::default();
    let contract = env.register(&std::fs::read("pkg/soroban.wasm").unwrap()[..], ());
    let arguments = (40_u32, 2_u32).into_val(&env);
    assert_eq!(env.invoke_contract::<u32>(&contract, &symbol_short!("add"), arguments), 42);
}
