//! Two Tokio tasks that share a client, and buy on the runtime's blocking threads.

use std::{env, path::Path, time::Duration};

use paxosd::Client;

fn buy(client: &Client) -> String {
    let answered = client.request("ticket").or_else(|error| client.outcome(&error));
    answered.map_or_else(|error| error.to_string(), |answer| answer.value)
}

async fn work(worker: u8, client: Client) {
    while !Path::new(&env::var("STOP").unwrap()).exists() {
        let client = client.clone();
        println!("{worker} {}", tokio::task::spawn_blocking(move || buy(&client)).await.unwrap());
    }
    println!("{worker} done");
}

fn main() {
    let client = Client::new(&env::var("SERVERS").unwrap()).unwrap().within(Duration::from_secs(60));
    let runtime = tokio::runtime::Runtime::new().unwrap();
    for task in [1, 2].map(|worker| runtime.spawn(work(worker, client.clone()))) {
        runtime.block_on(task).unwrap();
    }
}
