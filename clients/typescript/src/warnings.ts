/** Warns about calls that work, but may not do what their author expects. */

/** Reports a message, unless one on the same topic has been reported. */
export type Warn = (topic: string, message: string) => void;

type Handler = (error: unknown) => void;

/** Bounds the memory and the log of a program whose option names come from its data. */
const TOPICS_MAX = 100;
/** Clients with the same handler share their topics, because a program may create a client for each request. */
const reported = new WeakMap<Handler, Set<string>>();

/** `onError` may be a method of `owner`. */
export function warnOnce(onError: Handler, owner: unknown): Warn {
  const topics = reported.get(onError) ?? new Set();
  reported.set(onError, topics);
  return (topic, message) => {
    if (topics.has(topic) || topics.size >= TOPICS_MAX) return;
    topics.add(topic);
    try {
      onError.call(owner, Object.assign(new Error(message), { name: 'Warning' }));
    } catch {
      // A faulty handler must not turn a warning into a failed call.
    }
  };
}
