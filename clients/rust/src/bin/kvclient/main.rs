//! The key-value command: `kvclient SERVERS put KEY VALUE…` and `kvclient SERVERS get KEY`.

mod arguments;

use std::io::{self, ErrorKind, IsTerminal, Write};
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

use arguments::{Args, parse, split_words};
use paxosd::json::scan;
use paxosd::{Answer, Asked, Certainty, Client, Credentials, Error, Options, without_secrets};

const HELP: &str = "\
usage: kvclient [options] SERVERS put KEY VALUE… | get KEY

Put and get keys of the key-value application of a paxosd cluster.
SERVERS: HOST:PORT or PORT of any nodes, separated by commas.

options:
  --timeout-ms N  total timeout across all servers (default: 10000)
  --age-ms N      maximum staleness of a get, which any node may then serve (0: linearizable)
  --as FILE       client file for a cluster with a key (default: $PAXOSD_CLIENT)
  --ask ID:NO     session id and number of an earlier request to retry, with the same arguments
  -V, --version   print the version
  -h, --help      print this help

Everything after KEY is the value. Only --timeout-ms and --ask may follow it, as two arguments each.
Nothing after -- is an option.

Examples:
  kvclient 7001 put greeting hello world      prints: hello world
  kvclient 7001,7002,7003 get greeting        any node's port; redirects are followed
  kvclient --age-ms 2000 7003 get greeting    read from 7003, at most two seconds stale
  kvclient --ask 65537:1 7001 put greeting hello world
                                              retry a request; it is executed at most once

Exit codes:
  0  success                    4  outcome unknown; prints the command that resolves it
  1  key not found              5  no server reachable; not executed
  2  usage error                6  executed, but the response is unavailable, invalid or not printed
  3  refused; not executed
";

/// The exit codes (clients/README.md, "Key-value command").
enum End {
    Done,
    KeyNotFound,
    WrongUsage,
    Definite,
    Unknown,
    Unreachable,
    Executed,
}

/// Delay before the command reports on a terminal why it is still waiting.
const PROGRESS_DELAY: Duration = Duration::from_millis(1500);

fn main() {
    let end = match std::env::args_os().nth(1).as_ref().and_then(|word| word.to_str()) {
        Some("--help" | "-h") => print(HELP),
        Some("--version" | "-V") => print(concat!(env!("CARGO_PKG_VERSION"), "\n")),
        _ => match parse(std::env::args_os().skip(1)) {
            Ok(args) => run(&args),
            Err(mistake) => {
                print_error(&format!("{mistake}\n(try kvclient --help)"));
                End::WrongUsage
            }
        },
    };
    std::process::exit(end as i32);
}

fn print_error(sentence: &str) {
    // Ignore a closed pipe or a full disk. The exit code reports the outcome.
    let _ = io::stderr().write_all(format!("kvclient: {}\n", without_secrets(sentence)).as_bytes());
}

/// Prints the result. A closed pipe, as in `kvclient … | head -c 10`, is not an error.
fn print(text: &str) -> End {
    let mut output = io::stdout();
    match output.write_all(text.as_bytes()).and_then(|()| output.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            print_error(&format!("the request was executed, but the response cannot be printed: {error}"));
            End::Executed
        }
        _ => End::Done,
    }
}

fn run(args: &Args) -> End {
    let options = Options { timeout: args.timeout, credentials: args.credentials.clone(), ..Options::default() };
    let client = match Client::with(&args.servers, options) {
        Ok(client) => client,
        Err(error) => {
            print_error(&error.to_string());
            return End::WrongUsage;
        }
    };
    let (has_ended, end) = channel::<()>();
    let impatient = client.clone();
    let timeout_ms = args.timeout.as_millis();
    thread::spawn(move || {
        let is_waiting =
            end.recv_timeout(PROGRESS_DELAY).is_err_and(|error| error == std::sync::mpsc::RecvTimeoutError::Timeout);
        if let Some(trouble) = impatient.trouble().filter(|_| is_waiting && io::stderr().is_terminal()) {
            print_error(&format!("{trouble}\nRetrying for up to {timeout_ms} ms in total."));
        }
    });
    let answered = ask(&client, args);
    drop(has_ended);
    match answered {
        Ok(answer) => report(&answer.value),
        Err(error) => explain(&error, args),
    }
}

fn ask(client: &Client, args: &Args) -> Result<Answer, Error> {
    let value = &*args.value;
    match (&args.ask, args.age) {
        (Some(asked), _) => client.ask_again(&Asked { value: value.to_owned(), ..asked.clone() }),
        (None, Some(age)) => client.read_anywhere(value, age),
        (None, None) if args.words[0] == "get" => client.read(value),
        (None, None) => client.request(value),
    }
}

/// Prints the value or the error in a response.
fn report(answer: &str) -> End {
    let text_behind = |start: &str| {
        let text: Vec<u16> = answer.strip_prefix(start)?.strip_suffix('}')?.encode_utf16().collect();
        scan(&text).filter(|(_, rest)| rest.is_empty()).map(|(said, _)| String::from_utf16_lossy(&said))
    };
    if let Some(value) = text_behind("{\"ok\":true,\"value\":") {
        return print(&format!("{value}\n"));
    }
    let Some(refusal) = text_behind("{\"ok\":false,\"error\":") else {
        print_error(&format!(
            "the request was executed, but the response is not from a key-value application: {answer}"
        ));
        return End::Executed;
    };
    print_error(&refusal);
    if refusal == "not found" { End::KeyNotFound } else { End::Definite }
}

fn explain(error: &Error, args: &Args) -> End {
    match error.certainty {
        Certainty::Unknown => {
            let Asked { id, no, .. } = error.asked;
            let how = "This command returns its response, or executes it if it was not:";
            print_error(&format!(
                "{error}\nThe request may have been executed (id {id}, no {no}). {how}\n  {}",
                command(id, no, args)
            ));
            End::Unknown
        }
        Certainty::Executed => {
            print_error(&format!("{error}\nThe request was executed."));
            End::Executed
        }
        Certainty::Definite => {
            print_error(&format!("{error}\nThe request was not executed."));
            if error.code == "unreachable" { End::Unreachable } else { End::Definite }
        }
    }
}

/// Returns the command that resolves an unknown outcome.
fn command(id: u64, no: u64, args: &Args) -> String {
    let mut words = vec!["kvclient".to_owned()];
    if let Credentials::File(path) = &args.credentials {
        words.extend(["--as".to_owned(), path.display().to_string()]);
    }
    words.extend(["--ask".to_owned(), format!("{id}:{no}")]);
    if split_words(&args.words).0.len() != args.words.len() {
        words.push("--".to_owned());
    }
    words.push(args.servers.clone());
    words.extend_from_slice(&args.words);
    words.iter().map(|word| quote(word)).collect::<Vec<_>>().join(" ")
}

/// Quotes an argument for a POSIX shell.
fn quote(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_@%+=:,./-".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}
