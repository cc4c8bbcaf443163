/** Changes settings in the text of a configuration file, and retains its other settings and its comments. */
import { isDeepStrictEqual } from 'node:util';
import type { Document, Node, Pair } from 'yaml';
import { normalizeLines } from '../../../common/text-file.js';
import { nameOf, REPLACEABLE } from '../../config/config-file.js';
import { valuesIn } from './remote-node.js';

/** The new values of each setting. A setting without any is removed. */
export type Edits = ReadonlyMap<string, readonly string[]>;

/** Returns `text` itself if it already has the values. */
export async function editSettings(text: string, edits: Edits): Promise<string> {
  const current = await valuesIn(text, 'the configuration');
  const needed = [...edits].filter(([name, values]) => !isDeepStrictEqual(values, current.get(name) ?? []));
  if (needed.length === 0) return text;
  const { isMap, isNode, isScalar, parseDocument, visit } = await import('yaml');
  const document = parseDocument(normalizeLines(text), {
    schema: 'failsafe',
    uniqueKeys: false,
  });
  const root = document.contents;
  if (!isMap(root)) throw new Error('the configuration has no settings');
  const pairs: Pair[] = root.items;
  const joined = (comments: readonly (string | null | undefined)[]): string | null =>
    comments.filter((comment) => comment && comment.trim() !== REPLACEABLE).join('\n') || null;
  const commentsIn = (node: unknown): (string | null | undefined)[] => {
    const comments: (string | null | undefined)[] = [];
    if (isNode(node)) {
      visit(node, { Node: (_, { commentBefore, comment }) => void comments.push(commentBefore, comment) });
    }
    return comments;
  };
  for (const [name, values] of needed) {
    const matches = pairs.filter(({ key }) => isScalar(key) && nameOf(key) === name);
    const position = matches[0] === undefined ? pairs.length : pairs.indexOf(matches[0]);
    // The comments of the old setting move above the new one, or else above the next.
    const comments = matches.flatMap(({ key, value }) => [...commentsIn(key), ...commentsIn(value)]);
    await inlineAliases(document, matches);
    for (const pair of matches) pairs.splice(pairs.indexOf(pair), 1);
    if (values.length > 0) {
      const pair = document.createPair(name, values.length === 1 ? values[0] : values, { flow: true });
      pair.key.spaceBefore = (matches[0]?.key as Node | undefined)?.spaceBefore ?? matches.length === 0;
      pairs.splice(position, 0, pair);
    }
    const next = pairs[position]?.key;
    if (isNode(next)) next.commentBefore = joined([...comments, next.commentBefore]);
    else document.comment = joined([...comments, document.comment]);
  }
  const edited = document.toString({ lineWidth: 0, flowCollectionPadding: false });
  const result = await valuesIn(edited, 'the edited configuration');
  const other = [...new Set([...current.keys(), ...result.keys()])].find(
    (name) => !edits.has(name) && !isDeepStrictEqual(result.get(name), current.get(name)),
  );
  if (other !== undefined) throw new Error(`the edit would also change ${other}`);
  return edited;
}

/** Replaces each alias of a value in `pairs` with that value, so that they can be removed. */
async function inlineAliases(document: Document, pairs: readonly Pair[]): Promise<void> {
  const { isNode, visit } = await import('yaml');
  const removed = new Set<unknown>();
  for (const node of pairs.flatMap(({ key, value }) => [key, value])) {
    if (isNode(node)) visit(node, { Node: (_, inner) => void removed.add(inner) });
  }
  visit(document, {
    Alias: (_, alias) => {
      const target = alias.resolve(document);
      if (target === undefined || !removed.has(target)) return undefined;
      const { comment, commentBefore } = alias;
      return Object.assign(document.createNode(target.toJSON()), { comment, commentBefore });
    },
  });
}
