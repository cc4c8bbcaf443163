//! Buys in a parent and in its forked child. The inherited client fails at once, so the child creates one.

use std::{env, path::Path, process, time::Duration};

use paxosd::{Asked, Certainty, Client};

unsafe extern "C" {
    fn fork() -> i32;
}

fn open() -> Client {
    Client::new(&env::var("SERVERS").unwrap()).unwrap().within(Duration::from_secs(60))
}

fn main() {
    let mut client = open();
    client.query(0).unwrap();
    let mut watch = client.watch("ticket".repeat(1 << 20));
    if unsafe { fork() } == 0 {
        let error = client.request("ticket").unwrap_err();
        assert_eq!(error.certainty, Certainty::Definite);
        assert!(error.to_string().contains("create a new client after fork"));
        assert!(client.ask_again(&Asked { id: 1, no: 1, ..Asked::default() }).unwrap_err().is_unknown());
        assert_eq!(watch.next().unwrap().unwrap_err().code, "closed");
        assert!(watch.next().is_none() && client.session().is_none());
        client = open();
    }
    while !Path::new(&env::var("STOP").unwrap()).exists() {
        let answer = client.request("ticket").or_else(|error| client.outcome(&error)).unwrap();
        println!("{} {}", process::id(), answer.value);
    }
    println!("{} done", process::id());
}
