#[cfg_attr(feature = "derive", derive(serde::Serialize))]
pub struct Square {
    pub size: u32,
}

pub fn has_wrong_feature() -> bool {
    cfg!(feature = "wrong")
}

#[test]
fn script_has_generated_a_file() {
    assert_eq!(include!(concat!(env!("OUT_DIR"), "/sides")), 4);
}

#[test]
fn test_starts_in_its_package() {
    assert!(std::fs::exists("../shapes/sides.txt").unwrap());
}
