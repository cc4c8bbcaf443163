/** Finds statements that do several things at once. The linter has rules for only some of these forms. */
import { parseSync, Visitor, type Expression, type Span } from 'oxc-parser';

/** Returns one line for each dense form in `text`, starting with `file` and the line number. */
export function denseStatements(file: string, text: string): string[] {
  const found: string[] = [];
  const sourceOf = ({ start, end }: Span): string => text.slice(start, end);
  const report = ({ start }: Span, form: string): void => {
    found.push(`${file}:${text.slice(0, start).split('\n').length}: ${form}`);
  };
  // The expressions whose value is not used. A parent is visited before its children.
  const actions = new Set<Span | null>();
  const checkTuple = (target: Span & { type: string }, value: Expression | null): void => {
    if (target.type !== 'ArrayPattern' || value?.type !== 'ArrayExpression') return;
    if (value.elements.some((element) => element?.type === 'SpreadElement')) return;
    const reversed = value.elements.map((element) => element && sourceOf(element)).reverse();
    const is_swap = sourceOf(target) === `[${reversed.join(', ')}]`;
    if (!is_swap) report(target, 'a tuple only joins statements');
  };
  new Visitor({
    ExpressionStatement: ({ expression }) => actions.add(expression),
    ArrowFunctionExpression: ({ body }) => actions.add(body),
    ForStatement: ({ init, update }) => actions.add(init).add(update),
    SequenceExpression: (node) => report(node, 'a comma joins statements'),
    VariableDeclarator: ({ id, init }) => checkTuple(id, init),
    AssignmentExpression(node) {
      if (!actions.has(node)) report(node, 'an assignment is inside an expression');
      checkTuple(node.left, node.right);
    },
    BinaryExpression({ left, right }) {
      const update = [left, right].find(({ type }) => type === 'UpdateExpression');
      if (update !== undefined) report(update, 'an increment is inside a comparison or calculation');
    },
  }).visit(parseSync(file, text, { preserveParens: false }).program);
  return found;
}
