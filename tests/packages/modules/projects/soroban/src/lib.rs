#![no_std]
use soroban_sdk::{contract, contractimpl, contracttype};

#[contracttype]
pub struct Halves(u32, u32);

#[contracttype]
pub struct Unused(u32);

#[contract]
pub struct Numbers;

#[contractimpl]
impl Numbers {
    pub fn add(one: u32, other: u32) -> u32 {
        one + other
    }

    pub fn split(whole: u32) -> Halves {
        Halves(whole / 2, whole - whole / 2)
    }
}
