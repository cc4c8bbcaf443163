//! Test driver for the transcript: exposes the client on standard input and output, or runs an application
//! (clients/README.md, "Driver").

use std::collections::HashMap;
use std::io::{self, BufRead, Write};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, UNIX_EPOCH};

use paxosd::json::{quote, scan};
use paxosd::{
    Answer, App, AppError, AppRequest, Client, Error, Options, Session, TimedRequest, Watch, WatchEvent, run_app,
};

type Outcome = Result<Answer, Error>;

/// Errors with an unknown outcome, by call name.
type Unknown = Arc<Mutex<HashMap<String, Error>>>;

/// The fields of a call, with those of its session flattened in.
type Call = HashMap<String, String>;

fn parse(line: &str) -> Call {
    let text: Vec<u16> = line.encode_utf16().collect();
    let (mut call, mut name, mut rest) = (Call::new(), String::new(), &*text);
    while let Some(&unit) = rest.first() {
        if let Some((said, behind)) = scan(rest) {
            let said = String::from_utf16_lossy(&said);
            rest = behind;
            if rest.first() == Some(&u16::from(b':')) {
                name = said;
            } else {
                call.insert(name.clone(), said);
            }
            continue;
        }
        if let Some(digit) = char::from_u32(unit.into()).filter(char::is_ascii_digit) {
            call.entry(name.clone()).or_default().push(digit);
        }
        rest = &rest[1..];
    }
    call
}

fn number(call: &Call, name: &str) -> Option<u64> {
    call.get(name)?.parse().ok()
}

fn milliseconds(call: &Call, name: &str) -> Option<Duration> {
    number(call, name).map(Duration::from_millis)
}

fn open(call: &Call) -> Client {
    let standard = Options::default();
    let options = Options {
        session: number(call, "id").zip(number(call, "no")).map(|(id, no)| Session { id, no }),
        beside: milliseconds(call, "beside_ms").unwrap_or(standard.beside),
        silence: milliseconds(call, "silence_ms").unwrap_or(standard.silence),
        timeout: milliseconds(call, "timeout_ms").unwrap_or(standard.timeout),
        ..standard
    };
    Client::with(&call["servers"], options).expect("the servers and the client file are good")
}

fn print(line: &str) {
    io::stdout().write_all(format!("{line}\n").as_bytes()).expect("stdout is open");
}

/// Waits for the result on a new thread and prints it.
fn report(name: &str, unknown: &Unknown, ask: impl FnOnce() -> Outcome + Send + 'static) {
    let (name, unknown) = (name.to_owned(), unknown.clone());
    thread::spawn(move || {
        let call = quote(&name);
        match ask() {
            Ok(Answer { value, entry, id, no }) => {
                let value = quote(&value);
                print(&format!("{{\"call\":{call},\"answer\":{value},\"entry\":{entry},\"id\":{id},\"no\":{no}}}"));
            }
            Err(error) => {
                // Lock before printing, because the reader may request the outcome immediately.
                let mut unknown = unknown.lock().expect("no thread has failed");
                print_error(&call, &error);
                if error.is_unknown() {
                    unknown.insert(name, error);
                }
            }
        }
    });
}

fn print_error(call: &str, error: &Error) {
    let Error { certainty, code, asked, .. } = error;
    let what = format!("\"error\":\"{certainty}\",\"code\":\"{code}\"");
    print(&format!("{{\"call\":{call},{what},\"id\":{},\"no\":{}}}", asked.id, asked.no));
}

fn watch(name: &str, watch: Watch) {
    let call = quote(name);
    thread::spawn(move || {
        for news in watch {
            match news {
                Ok(WatchEvent { value, entry }) => {
                    print(&format!("{{\"call\":{call},\"news\":{},\"entry\":{entry}}}", quote(&value)));
                }
                Err(error) => print_error(&call, &error),
            }
        }
    });
}

fn drive() {
    let mut clients = HashMap::new();
    let unknown = Unknown::default();
    for line in io::stdin().lock().lines() {
        let call = parse(&line.expect("calls are texts"));
        let whose = call["client"].clone();
        if call["do"] == "open" {
            clients.insert(whose, open(&call));
            continue;
        }
        let name = &call["call"];
        if call["do"] == "close" {
            if let Some(client) = clients.remove(&whose) {
                client.close();
            }
            print(&format!("{{\"call\":{},\"closed\":true}}", quote(name)));
            continue;
        }
        let client = clients[&whose].clone();
        let client = milliseconds(&call, "timeout_ms").map_or(client.clone(), |limit| client.within(limit));
        let value = call.get("value").cloned().unwrap_or_default();
        match &*call["do"] {
            // Submit on this thread, so that requests are numbered in call order.
            "request" => {
                let submitted = client.submit(value);
                report(name, &unknown, move || submitted.wait());
            }
            "read" => match milliseconds(&call, "age_ms") {
                Some(age) => report(name, &unknown, move || client.read_anywhere(value, age)),
                None => report(name, &unknown, move || client.read(value)),
            },
            "watch" => watch(name, client.watch(value)),
            "query" => {
                let entry = number(&call, "entry").unwrap_or(0);
                report(name, &unknown, move || client.query(entry));
            }
            _ => {
                let error = unknown.lock().expect("no thread has failed")[&call["of"]].clone();
                report(name, &unknown, move || client.outcome(&error));
            }
        }
    }
}

fn answer(value: &str, request: &AppRequest) -> Result<String, AppError> {
    match value {
        "refuse me" => Err("no such thing".into()),
        "crash" => panic!("as asked"),
        _ => Ok(format!("{}.{}@{} {value}", request.id, request.no, request.entry)),
    }
}

fn read_in_time(value: &str, request: &TimedRequest) -> Result<String, AppError> {
    let TimedRequest { id, no, entry, json, time, .. } = *request;
    let since = time.duration_since(UNIX_EPOCH).expect("no log is so old");
    Ok(format!("{} at {}", answer(value, &AppRequest { id, no, entry, json })?, since.as_millis()))
}

fn answer_in_time(value: &str, request: &TimedRequest) -> Result<String, AppError> {
    for _ in 0..if value.starts_with("many") { 257 } else { 1 } {
        request.later(value, request.time + Duration::from_millis(5));
    }
    request.later("old", None);
    request.call("c", value, request.time + Duration::from_millis(7));
    request.call("d", value, None);
    read_in_time(value, request)
}

fn later(value: &str, request: &TimedRequest) {
    let input = request.called.map_or("::".to_owned(), |called| {
        format!("{}:{}:{}", called.name, format!("{:?}", called.outcome).to_lowercase(), called.answer)
    });
    request.call("heard", &format!("{value}:{input}"), None);
}

fn main() {
    let app = App::new((), |(), value, request| answer(value, request));
    match std::env::args().nth(1).as_deref() {
        Some("app") => run_app(app),
        Some("reading-app") => run_app(app.reads(|(), value, request| answer(value, request).map(|said| said + "?"))),
        Some("later-app") => {
            let app = App::with_later(
                (),
                |(), value, request| answer_in_time(value, request),
                |(), value, request| later(value, request),
            );
            run_app(app.reads_with_time(|(), value, request| read_in_time(value, request)))
        }
        _ => drive(),
    }
}
