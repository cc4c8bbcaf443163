import { expect } from 'chai';
import { PEER_NAMES } from '../../../bench/peer/peers.js';
import { PERFORMANCE_PAGE, publishedMeasures, selectionFor, withTables } from '../../../bench/publish.js';
import { measureNames } from '../../../bench/run.js';
import { readText } from '../docs/markdown.js';

const block = (name: string, ...content: string[]): string =>
  [`<!-- bench: ${name} -->`, ...content, '<!-- /bench -->'].join('\n\n');

const PAGE = ['Intro.', block('a/x', 'old'), 'Text.', block('b/x', 'other'), block('a/y', 'old')].join(
  '\n\n',
);

function publish(page: string, ...names: string[]): string {
  const tables = names.map((name) => ({ name, headings: [name], rows: [['$&']] }));
  return withTables(page, 'a', { title: 'A', text: [], tables }, 'Source.');
}

describe('bench --publish', () => {
  it('replaces only the marked tables of the measurement, and names their source once', () => {
    const table = (name: string): string => `| ${name} |\n| --- |\n| $& |`;
    const [x, y] = [block('a/x', table('x'), 'Source.'), block('a/y', table('y'))];
    const published = publish(PAGE, 'y', 'unmarked', 'x');
    expect(published).to.equal(['Intro.', x, 'Text.', block('b/x', 'other'), y].join('\n\n'));
    expect(publish(published, 'x', 'y')).to.equal(published);
  });

  it('retains the tables of a skipped measurement', () => {
    expect(publish(PAGE)).to.equal(PAGE);
  });

  it('rejects a marker without a table', () => {
    expect(() => publish(PAGE, 'x')).to.throw('a has no table "y"; correct the marker');
  });

  it('selects the measurements of the page and all other systems by default', () => {
    expect(selectionFor(PAGE, { only: [], peers: [] })).to.deep.equal({
      only: ['a', 'b'],
      peers: PEER_NAMES,
    });
  });

  it('retains an explicit selection', () => {
    const selected = { only: ['b'], peers: ['etcd'] } as const;
    expect(selectionFor(PAGE, selected)).to.deep.equal(selected);
  });

  it('has a measurement for every marker of the performance page', () => {
    const published = publishedMeasures(readText(PERFORMANCE_PAGE));
    expect(published).to.include('peers');
    expect(measureNames()).to.include.members(published);
  });
});
