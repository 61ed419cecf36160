//! One actor that counts greetings: `cargo run --example hello`.

use quorate_actor::{Actor, Context, Failure, Props, Reply, System};

#[derive(Default)]
struct Greeter {
    greeted: u64,
}

enum Greeting {
    Hello(String),
    Count(Reply<u64>),
}

impl Actor for Greeter {
    type Message = Greeting;

    async fn receive(&mut self, _: &mut Context<Self>, message: Greeting) -> Result<(), Failure> {
        match message {
            Greeting::Hello(name) => {
                self.greeted += 1;
                println!("hello, {name}");
            }
            Greeting::Count(reply) => reply.send(self.greeted),
        }
        Ok(())
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let system = System::new();
    let greeter = system.spawn(Props::new(Greeter::default))?;
    greeter.tell(Greeting::Hello("world".into())).await?;
    println!("greetings so far: {}", greeter.ask(Greeting::Count).await?);
    system.shutdown().await;
    Ok(())
}
