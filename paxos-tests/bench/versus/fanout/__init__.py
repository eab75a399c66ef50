"""One publisher and many subscribers, with our programs or with NATS JetStream."""
