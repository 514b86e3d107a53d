// redis-rs as a relay: see run.sh of the clients. After an error it drops its connection, and makes a new one.
use redis::cluster::ClusterClient;
use redis::sentinel::{SentinelClient, SentinelServerType};
use redis::{Client, ConnectionLike, RedisResult};

fn connect(mode: &str, urls: &[String]) -> RedisResult<Box<dyn ConnectionLike>> {
    let (sentinels, nodes, url) = (urls.to_vec(), urls.to_vec(), urls[0].as_str());
    if mode == "sentinel" {
        // Sentinel
        let connection = SentinelClient::build(sentinels, "mymaster", None, SentinelServerType::Master)?.get_connection()?;
        return Ok(Box::new(connection));
    }
    if mode == "cluster" {
        // Cluster mode
        let connection = ClusterClient::builder(nodes).retries(0).build()?.get_connection()?;
        return Ok(Box::new(connection));
    }
    // Load balancer
    let connection = Client::open(url)?.get_connection()?;

    Ok(Box::new(connection))
}

fn main() {
    let args: Vec<String> = std::env::args().collect();
    let urls: Vec<String> = args[3..].iter().map(|address| format!("redis://{address}")).collect();
    let mut kept = None;
    for _ in std::io::stdin().lines() {
        let reply = kept.take().map_or_else(|| connect(&args[1], &urls), Ok).and_then(|mut connection| {
            let value: i64 = redis::cmd("INCR").arg(&args[2]).query(connection.as_mut())?;
            kept = Some(connection);
            Ok(value)
        });
        match reply {
            Ok(value) => println!("{value}"),
            Err(error) => println!("-{}", error.to_string().replace('\n', " ")),
        }
    }
}
