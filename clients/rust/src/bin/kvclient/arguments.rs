use std::ffi::OsString;
use std::time::Duration;

use paxosd::json::quote;
use paxosd::{Asked, Credentials};

/// The parsed command line.
pub struct Args {
    pub servers: String,
    pub words: Vec<String>,
    pub value: String,
    pub timeout: Duration,
    pub credentials: Credentials,
    pub ask: Option<Asked>,
    /// The allowed staleness of a follower read. `None` reads from the leader.
    pub age: Option<Duration>,
}

/// The largest integer in the protocol.
const MAX_NUMBER: u64 = (1 << 53) - 1;

/// The operation and the key precede the value, which may look like an option.
const WORDS_BEFORE_VALUE: usize = 2;

fn milliseconds(text: &str) -> Option<Duration> {
    let is_plain = text.len() < 10 && text.bytes().all(|byte| byte.is_ascii_digit()) && !text.starts_with('0');
    text.parse().ok().filter(|_| is_plain).map(Duration::from_millis)
}

fn id_and_no(text: &str) -> Option<Asked> {
    let number = |text: &str| text.parse().ok().filter(|number| (1..=MAX_NUMBER).contains(number));
    let (id, no) = text.split_once(':')?;
    Some(Asked { id: number(id)?, no: number(no)?, ..Asked::default() })
}

/// Separates `put k v --timeout-ms 100` into positional arguments and options. An option and its operand must
/// be two arguments, so that a script's `"$text"` is never mistaken for one. Nothing after `--` is an option.
pub fn split_words(given: &[String]) -> (Vec<String>, Vec<String>) {
    let (mut words, mut options) = (Vec::new(), Vec::new());
    let mut rest = given;
    while let [word, behind @ ..] = rest {
        if word == "--" && !behind.is_empty() && words.len() <= WORDS_BEFORE_VALUE {
            words.extend_from_slice(behind);
            break;
        }
        let is_option = behind.first().is_some_and(|operand| match &**word {
            "--timeout-ms" => milliseconds(operand).is_some(),
            "--ask" => id_and_no(operand).is_some(),
            _ => false,
        });
        let length = if is_option { 2 } else { 1 };
        if is_option { &mut options } else { &mut words }.extend_from_slice(&rest[..length]);
        rest = &rest[length..];
    }
    (words, options)
}

/// Parses the command line. The error is a usage message.
pub fn parse(given: impl Iterator<Item = OsString>) -> Result<Args, String> {
    let given = given.map(|word| word.into_string().map_err(|word| foreign(&word))).collect::<Result<Vec<_>, _>>()?;
    let mut args = Args {
        servers: String::new(),
        words: Vec::new(),
        value: String::new(),
        timeout: Duration::from_secs(10),
        credentials: Credentials::default(),
        ask: None,
        age: None,
    };
    let rest = args.take_options(&given)?;
    let text = rest.strip_prefix(&["--".to_owned()]);
    let [servers, words @ ..] = text.unwrap_or(rest) else {
        return Err("no server given: specify at least one HOST:PORT or PORT".into());
    };
    let (words, options) = if text.is_some() { (words.to_vec(), Vec::new()) } else { split_words(words) };
    args.take_options(&options)?;
    args.value = request(&words)?;
    if args.age.is_some() && words[0] != "get" {
        return Err("--age-ms applies only to get".into());
    }
    Ok(Args { servers: servers.clone(), words, ..args })
}

/// Describes an argument that is not UTF-8, decoding it as Latin-1.
fn foreign(word: &OsString) -> String {
    let shown: String = word.as_encoded_bytes().iter().copied().map(char::from).collect();
    format!("\"{shown}\" is not valid UTF-8: set the terminal to UTF-8, or convert it with iconv")
}

impl Args {
    /// Parses the leading options and returns the remaining arguments.
    fn take_options<'a>(&mut self, given: &'a [String]) -> Result<&'a [String], String> {
        let mut rest = given;
        while let [option, behind @ ..] = rest {
            if !option.starts_with('-') || option == "--" {
                break;
            }
            (rest, _) = match (option.split_once('='), behind) {
                (Some((name, operand)), _) => (behind, self.set(name, operand)?),
                (None, [operand, behind @ ..]) => (behind, self.set(option, operand)?),
                (None, []) => return Err(format!("{option} is unknown or needs an argument")),
            };
        }
        Ok(rest)
    }

    fn set(&mut self, name: &str, operand: &str) -> Result<(), String> {
        let wrong = |how: &str| format!("{name} {operand}: expected {how}");
        let time = || milliseconds(operand).ok_or_else(|| wrong("a positive number of milliseconds"));
        match name {
            "--as" => self.credentials = Credentials::File(operand.into()),
            "--timeout-ms" => self.timeout = time()?,
            "--age-ms" => self.age = Some(if operand == "0" { Duration::ZERO } else { time()? }),
            "--ask" => {
                self.ask = Some(id_and_no(operand).ok_or_else(|| wrong("ID:NO, as printed by an earlier kvclient"))?)
            }
            _ => return Err(format!("unknown option {name}")),
        }
        Ok(())
    }
}

/// Encodes the request given by the arguments.
fn request(words: &[String]) -> Result<String, String> {
    let words: Vec<&str> = words.iter().map(|word| &**word).collect();
    match &*words {
        ["get", key] => Ok(format!("{{\"op\":\"get\",\"key\":{}}}", quote(key))),
        ["get", _, _, ..] => Err("get takes one key".into()),
        ["put", key] => Err(format!("put needs a value: put {key} VALUE…")),
        ["put", key, value @ ..] => {
            Ok(format!("{{\"op\":\"put\",\"key\":{},\"value\":{}}}", quote(key), quote(&value.join(" "))))
        }
        [operation @ ("get" | "put")] => Err(format!("{operation} needs a key")),
        _ => Err(format!("unknown operation \"{}\": use put or get", words.first().unwrap_or(&""))),
    }
}
