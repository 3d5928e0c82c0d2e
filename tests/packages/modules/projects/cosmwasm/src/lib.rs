use cosmwasm_std::{Binary, Deps, DepsMut, Empty, Env, MessageInfo, Response, StdResult, entry_point};

#[entry_point]
pub fn instantiate(deps: DepsMut, _: Env, info: MessageInfo, _: Empty) -> StdResult<Response> {
    deps.storage.set(b"owner", info.sender.as_bytes());
    Ok(Response::new())
}

#[entry_point]
pub fn query(deps: Deps, _: Env, _: Empty) -> StdResult<Binary> {
    Ok(deps.storage.get(b"owner").unwrap_or_default().into())
}
