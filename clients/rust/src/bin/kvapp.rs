//! The key-value application of paxosd (clients/README.md, "Key-value application"). Its response texts are
//! replicated state and must not change.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::path::Path;

use paxosd::json::{quote_units, scan, units};
use paxosd::{App, AppError, AppRequest, run_app};

const HELP: &str = "\
usage: kvapp -paxos_addr=ADDRESS -paxos_port=PORT

The key-value application of paxosd. A node runs it and passes its own address:
  paxosd start --data-dir DIR --app kvapp

PAXOS_ADDR and PAXOS_PORT can provide the address instead. kvclient puts and gets its keys.

options:
  -V, --version  print the version
  -h, --help     print this help
";

/// UTF-16 units, because values may contain lone surrogates.
type Text = Vec<u16>;

/// The value of each key, encoded as in a response.
type Store = HashMap<Text, String>;

fn main() {
    match std::env::args().nth(1).as_deref() {
        Some("--help" | "-h") => print!("{HELP}"),
        Some("--version" | "-V") => println!("{}", env!("CARGO_PKG_VERSION")),
        _ => run_app(App::new(Store::new(), apply).reads(look).saves(save, load)),
    }
}

/// Applies one value of the log. It accepts any input.
fn apply(store: &mut Store, _value: &str, request: &AppRequest) -> Result<String, AppError> {
    let asked = parse(request.json);
    if let Some((key, value)) = asked.as_ref().and_then(put) {
        store.insert(key.clone(), quote_units(value));
    }
    Ok(answer(store, asked.as_ref(), true))
}

/// Handles a read. A put is rejected as an unknown operation.
fn look(store: &Store, _value: &str, request: &AppRequest) -> Result<String, AppError> {
    Ok(answer(store, parse(request.json).as_ref(), false))
}

/// The members of a request by name.
type Members = HashMap<Text, Text>;

fn member<'a>(asked: &'a Members, name: &str) -> Option<&'a Text> {
    asked.get(&name.encode_utf16().collect::<Text>())
}

/// Returns the key and value of a valid put.
fn put(asked: &Members) -> Option<(&Text, &Text)> {
    member(asked, "op").filter(|op| String::from_utf16_lossy(op) == "put")?;
    member(asked, "key").zip(member(asked, "value"))
}

fn answer(store: &Store, asked: Option<&Members>, may_put: bool) -> String {
    let refuse = |reason: &str| format!("{{\"ok\":false,\"error\":\"{reason}\"}}");
    let Some(asked) = asked else { return refuse("not a key-value request") };
    let operation = member(asked, "op").map(|op| String::from_utf16_lossy(op));
    let is_get = match operation.as_deref() {
        Some("get") => true,
        Some("put") if may_put => false,
        _ => return refuse("unknown operation"),
    };
    let Some(key) = member(asked, "key") else { return refuse("key missing") };
    if !is_get && member(asked, "value").is_none() {
        return refuse("value missing");
    }
    // A put has already been stored at this point.
    store.get(key).map_or_else(|| refuse("not found"), |value| format!("{{\"ok\":true,\"value\":{value}}}"))
}

/// Parses a JSON object whose members are all strings. JSON parsers differ on numbers, nesting depth and
/// character handling, but agree on this subset, so responses are the same in every language.
fn parse(json: &str) -> Option<Members> {
    let text = units(json)?;
    let mut members = Members::new();
    let mut rest = after(&text, b'{')?;
    if let Some(end) = after(rest, b'}') {
        return skip(end).is_empty().then_some(members);
    }
    loop {
        let (name, behind) = scan(skip(rest))?;
        let (value, behind) = scan(skip(after(behind, b':')?))?;
        members.insert(name, value);
        match after(behind, b',') {
            Some(next) => rest = next,
            None => return skip(after(behind, b'}')?).is_empty().then_some(members),
        }
    }
}

fn skip(text: &[u16]) -> &[u16] {
    let is_space = |unit: &u16| matches!(u8::try_from(*unit), Ok(b' ' | b'\t' | b'\n' | b'\r'));
    &text[text.iter().take_while(|unit| is_space(unit)).count()..]
}

/// Skips whitespace and the given character. Returns `None` if the character is absent.
fn after(text: &[u16], sign: u8) -> Option<&[u16]> {
    skip(text).strip_prefix(&[u16::from(sign)])
}

/// Writes a snapshot with one key per line.
fn save(store: &Store, path: &Path) -> io::Result<()> {
    let mut file = BufWriter::new(File::create(path)?);
    // The keys are sorted, because the nodes compare the bytes of their snapshots.
    let mut pairs: Vec<_> = store.iter().collect();
    pairs.sort_unstable_by_key(|&(key, _)| key);
    for (key, value) in pairs {
        writeln!(file, "[{},{value}]", quote_units(key))?;
    }
    file.flush()
}

/// Replaces the state with a snapshot written by `save`.
fn load(store: &mut Store, path: &Path) -> io::Result<()> {
    store.clear();
    for line in BufReader::new(File::open(path)?).lines() {
        let line = line?;
        let (key, value) =
            read_pair(&line).ok_or_else(|| io::Error::other(format!("not a key-value pair: {line:.80}")))?;
        store.insert(key, value);
    }
    Ok(())
}

fn read_pair(line: &str) -> Option<(Text, String)> {
    let text: Text = line.encode_utf16().collect();
    let (key, behind) = scan(skip(after(&text, b'[')?))?;
    let (value, behind) = scan(skip(after(behind, b',')?))?;
    after(behind, b']').filter(|end| skip(end).is_empty())?;
    Some((key, quote_units(&value)))
}
