"""Time in a `Spec`: timers are operations that no client sent, and events are what watchers must receive."""
