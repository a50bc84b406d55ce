/**
 * Decides whether an unknown option can be ignored.
 *
 * TypeScript lets a program pass an object with more properties than a method knows, such as its own settings. Those are unrelated to
 * the call. Others show that the caller expects an effect, and ignoring them would give a wrong result.
 */

export interface UnknownOption {
  name: string;
  /** The object that has the option. */
  given: Record<string, unknown>;
  known: readonly string[];
  /** The client's namespace. */
  namespace?: string;
}

/** Returns why an option must be refused, or undefined if it is unrelated. */
export type Rule = (option: UnknownOption) => string | undefined;

/** What other libraries call an option, in normalized form. */
const SYNONYMS: Record<string, RegExp> = {
  ttl: /^([ep]x(at)?|exp|expir.*|keepttl|pttl|maxage|lifetime|timetolive|seconds)$/,
  staleTtl: /^(stale(time|for|whilerevalidate)?|swr)$/,
  serializer: /^(de)?seriali[sz]e$/,
  contentType: /^((mime|media)?type|mime)$/,
  by: /^(amount|delta|increment|step|value)$/,
  side: /^(left|right|direction)$/,
  apiKey: /^(key|(api|auth|access)?token)$/,
  namespace: /^ns$/,
  retries: /^(retry|maxretries)$/,
  maxItems: /^max(size|entries)?$/,
  maxAge: /^ttl$/,
};
const UNIT = /(in)?(s|ms|secs?|seconds|millis|milliseconds|minutes|hours|days)$/;
const CONDITION =
  /^(nx|xx|gt|lt|cas|etag|conditions?|when|(not|must)?exists?|expected(version|value)?|dryrun|if(?!ace|rame).*|(onlyif|unless).*)$/;
const ITEM_VERSION = /^\d+-\d+$/;
/** The options of writes and of the client, and notes for people. None of them selects anything. */
const NEVER_A_FILTER =
  /^(ttl|stalettl|lease|serializer|urls?|apikey|namespace|timeout|retries|localcache|combine|onerror|fetch|logger|label|title|description|comment|note|reason|(request|trace)id)$/;

export const forSettings: Rule = ({ name, given, known }) => {
  const word = normalize(name);
  const isSynonym = (option: string) => SYNONYMS[option]?.test(word) || word.replace(UNIT, '') === normalize(option);
  const meant = known.find(
    (option) => isTypo(word, normalize(option)) || (given[option] === undefined && isSynonym(option)),
  );
  return meant && `looks like a mistake for ${meant}`;
};

export const forWrites: Rule = (option) => {
  const { name, given, namespace = 'default' } = option;
  if (name === 'namespace' && given.namespace !== namespace) return "differs from the client's namespace";
  return forSettings(option) ?? (isCondition(option) ? 'is a condition that this call does not support' : undefined);
};

/** For removals and listings of many keys. A filter can have any name, so only names that are known to be harmless pass. */
export const forSelections: Rule = (option) => {
  const { name, given, known } = option;
  const isHarmless = NEVER_A_FILTER.test(normalize(name)) && known.some((one) => given[one] !== undefined);
  return forWrites(option) ?? (isHarmless ? undefined : 'may be meant to limit what is removed or listed');
};

/** For removals and listings within one key, whose options may also describe that key. */
export const forOneKey: Rule = (option) =>
  (/^(key|name|tags)$/.test(option.name) || NEVER_A_FILTER.test(normalize(option.name)) ? forWrites : forSelections)(
    option,
  );

function isCondition({ name, given }: UnknownOption): boolean {
  const value = given[name];
  if (name === 'version') return typeof value === 'string' && ITEM_VERSION.test(value) && value !== given.ifVersion;
  if (name === 'overwrite' || name === 'replace') return value === false;
  return CONDITION.test(normalize(name)) && !(name === 'ifAbsent' && value === false);
}

const normalize = (name: string) => name.toLowerCase().replace(/[-_ ]/g, '');

/** Whether the words differ by at most one letter that is added, dropped, replaced, or swapped with the next. */
function isTypo(word: string, option: string): boolean {
  if (word === option || option.length < 3) return word === option;
  let at = 0;
  while (word[at] === option[at]) at++;
  const [rest, expected] = [word.slice(at), option.slice(at)];
  const swapped = rest.charAt(1) + rest.charAt(0) + rest.slice(2);
  return [rest.slice(1), swapped].includes(expected) || [rest, rest.slice(1)].includes(expected.slice(1));
}
