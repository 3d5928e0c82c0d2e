use clap::Parser;

#[derive(Parser)]
struct Args {
    #[arg(long)]
    size: u32,
}

#[derive(Debug, thiserror::Error)]
#[error("no size {0}")]
struct Error(u32);

#[tokio::main(flavor = "current_thread")]
async fn main() {
    assert!(!shapes::has_wrong_feature());
    let size = tokio::spawn(async { Args::parse().size }).await.unwrap();
    println!("{}", json::to_string(&shapes::Square { size }).unwrap());
    println!("{} {} {}", Error(size), shout::shout!(sides), fnv::ORIGIN);
    println!("{}", env!("CARGO_PKG_VERSION_PRE"));
}
