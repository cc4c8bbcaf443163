//! An application that prints every value and returns it as the response.

use std::io::{self, Write};

use paxosd::json::{quote_units, units};
use paxosd::{App, AppError, AppRequest, run_app};

const HELP: &str = "\
usage: printapp -paxos_addr=ADDRESS -paxos_port=PORT

Print every value of the log and return it as the response. A node runs it:
  paxosd start --data-dir DIR --app printapp

options:
  -V, --version  print the version
  -h, --help     print this help
";

fn main() {
    match std::env::args().nth(1).as_deref() {
        Some("--help" | "-h") => print!("{HELP}"),
        Some("--version" | "-V") => println!("{}", env!("CARGO_PKG_VERSION")),
        _ => run_app(App::new((), show)),
    }
}

fn show((): &mut (), value: &str, request: &AppRequest) -> Result<String, AppError> {
    let AppRequest { id, no, entry, json } = *request;
    let text = quote_units(&units(json).unwrap_or_default());
    let line = format!("entry {entry}, client {id}, request {no}: {text}\n");
    if let Err(error) = io::stdout().write_all(line.as_bytes()) {
        let _ = writeln!(io::stderr(), "printapp: cannot print entry {entry}: {error}");
        std::process::exit(1);
    }
    Ok(value.to_owned())
}
