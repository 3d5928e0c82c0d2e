wit_bindgen::generate!();

struct Words;

impl Guest for Words {
    fn count(text: String) -> u32 {
        eprintln!("counting");
        text.split(' ').collect::<std::collections::HashSet<_>>().len() as u32
    }
}

export!(Words);
