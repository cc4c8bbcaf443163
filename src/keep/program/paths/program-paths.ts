/**
 * Keeps the program and the node in agreement about the replicated files when a link or a mount changes.
 *
 * The node resolves `--keep` at each use, but a working directory is resolved only once. Suppose that the node
 * was started in `/srv/current`, a link to `v1`, with `--keep /srv/current/data/`. Once the link leads to `v2`,
 * the node replicates `v2/data`, while a program that opens `data` would still write to `v1/data`.
 *
 * At its start, the node therefore notes the routes by which the program can reach the `--keep` path: from
 * its working directory, and through the paths in `--run`. `choose` then selects a working directory in which
 * all routes still lead there. That is normally the node's own, and in the example it is `v2`. If there is
 * none, the node is ineligible.
 *
 * Invariant: no response is released while a route leads to other files than its `--keep` path. `choose`
 * checks that before an epoch, and `Location` checks the `aliases` at each cut. A route that leads nowhere is
 * harmless until the program creates it, so an old release can be deleted.
 */
import { readlinkSync } from 'node:fs';
import { dirname, isAbsolute, join, relative, resolve } from 'node:path';
import { isAccessible, unlessInaccessible } from '../../../common/path-errors.js';
import { hasDiverged, isSameDirectory, isSamePlace, pathOf, type PathAlias } from '../../fs/aliases.js';
import { isWithin } from '../../fs/paths.js';
import { MAX_LINKS, tryResolveLinks } from '../../sqlite/paths.js';

/** The characters around a path in a command, as in `--db=file:data/app.db?mode=rwc`. */
const SEPARATORS = /[\s='":?,]+/;

/** A path that led to the `--keep` path `configured` when the node started. It may be relative. */
interface Route extends PathAlias {
  /** The path of the working directory in the terms of `configured`, such as `/srv/current`. */
  readonly start?: string;
}

export interface ProgramPlace {
  /** The program's working directory; undefined for the node's own. */
  readonly working_directory: string | undefined;
  /** The routes from there that the capture does not check anyway. */
  readonly aliases: readonly PathAlias[];
  /** Why the program must not run on this node. */
  readonly fault?: string | undefined;
}

export class ProgramPaths {
  /** The path of the node's working directory at its start; undefined if it had been deleted. */
  readonly #own: string | undefined;
  readonly #routes: readonly Route[];

  /** `configured` is the absolute `--keep` path, with its links unresolved. */
  constructor(configured: string, run: string) {
    const own = unlessInaccessible(() => process.cwd(), undefined);
    this.#own = own;
    this.#routes = [...(own === undefined ? [] : routesFrom(own, configured)), ...routesIn(run, configured)];
  }

  choose(): ProgramPlace {
    const own = this.#own;
    const starts = [own, ...this.#routes.map(({ start }) => start)].filter((one) => one !== undefined);
    const chosen = starts.map(tryResolveLinks).find((directory) => this.#suits(directory));
    // If the node's directory has been moved or hidden, the program inherits it (`replacedWorkingDirectory`).
    const directory = chosen ?? (own !== undefined && isAccessible(own) ? own : `/proc/${process.pid}/cwd`);
    const aliases = this.#aliasesFrom(directory);
    const diverged = aliases.find(hasDiverged);
    return {
      working_directory: chosen === own ? undefined : chosen,
      aliases,
      fault: diverged && divergenceText(diverged),
    };
  }

  /** A missing directory will do if the checkout creates it. */
  #suits(directory: string): boolean {
    const exists =
      isAccessible(directory) ||
      this.#routes.some(({ configured }) => isWithin(tryResolveLinks(configured), directory));
    return (
      exists && this.#aliasesFrom(directory).every((alias) => isSamePlace(pathOf(alias), alias.configured))
    );
  }

  #aliasesFrom(directory: string): PathAlias[] {
    return this.#routes.flatMap(({ path: route, configured, beside }): PathAlias[] => {
      if (beside !== undefined) return [{ path: route, configured, beside: pathFrom(directory, beside) }];
      const path = pathFrom(directory, route);
      return [configured, tryResolveLinks(configured)].includes(resolve(path)) ? [] : [{ path, configured }];
    });
  }
}

/** `join` would remove a leading `..` together with the last name, although that may be a link. */
function pathFrom(base: string, path: string): string {
  return isAbsolute(path) ? path : `${base}/${path}`;
}

function divergenceText(alias: PathAlias): string {
  return (
    `a link or mount has changed: the program may use ${tryResolveLinks(pathOf(alias))}, but --keep now leads to ` +
    `${tryResolveLinks(alias.configured)}. Make sure that the program's path leads there too, and restart this node`
  );
}

/**
 * Finds the working directory on the way to `configured`, or else its nearest parent. A parent counts only if
 * `--keep` names it or reaches it through a link or mount: that a link's target happens to be near the working
 * directory says nothing about the program.
 */
function routesFrom(own: string, configured: string): Route[] {
  const spellings = spellingsOf(configured);
  for (const parent of prefixesOf(own).toReversed()) {
    for (const spelling of spellings) {
      const counts = (prefix: string): boolean =>
        parent === own || spelling === configured || prefix !== parent;
      const prefix = prefixesOf(spelling).find((one) => counts(one) && isSameDirectory(one, parent));
      if (prefix === undefined) continue;
      const path = join(relative(own, parent), relative(prefix, spelling));
      return [{ path, configured, start: join(prefix, relative(parent, own)) }];
    }
  }
  return [];
}

/**
 * Returns the paths in a command that lead to `configured`, also as the beginning of a longer path. A program
 * often finds its data beside its own file, so a link in the command that leads to a parent is a route too.
 */
function routesIn(command: string, configured: string): Route[] {
  const words = command.split(SEPARATORS);
  const direct = words.flatMap(prefixesOf).filter((path) => isSamePlace(path, configured));
  return [
    ...[...new Set(direct)].map((path) => ({ path, configured })),
    ...routesThroughLinks(words, configured),
  ];
}

/**
 * Returns the routes through the links in `paths`, and through those in the target of a link that is no route
 * itself. Each link keeps the name by which the command reaches it: `current/app` must not become `v1/app`,
 * which the program no longer uses once `current` has changed.
 */
function routesThroughLinks(paths: readonly string[], configured: string): Route[] {
  const routes: Route[] = [];
  const prefixes = new Set(paths.flatMap(prefixesOf));
  let followed = 0;
  // Iterating over a set includes the items that are added meanwhile.
  for (const link of prefixes) {
    const target = targetOf(link);
    if (target === undefined) continue;
    // A link among the replicated files is the program's own data.
    if (isWithin(tryResolveLinks(dirname(link)), tryResolveLinks(configured))) continue;
    const route = routeThrough(link, configured);
    if (route !== undefined) routes.push(route);
    else if (followed < MAX_LINKS) {
      followed++;
      for (const prefix of prefixesOf(pathFrom(dirname(link), target))) prefixes.add(prefix);
    }
  }
  return routes;
}

/** Returns the route from a link to `configured`, if the link leads into a parent of it or just below one. */
function routeThrough(link: string, configured: string): Route | undefined {
  const leads_to_directory = isSameDirectory(link, link);
  const directory = leads_to_directory ? link : dirname(tryResolveLinks(link));
  for (const up of ['.', '..']) {
    for (const spelling of spellingsOf(configured)) {
      const parent = prefixesOf(spelling).find((prefix) => isSameDirectory(prefix, `${directory}/${up}`));
      if (parent === undefined || parent === '/') continue;
      const path = join(up, relative(parent, spelling));
      return leads_to_directory
        ? { path: `${link}/${path}`, configured }
        : { path, configured, beside: link };
    }
  }
  return undefined;
}

/** Returns `path`, and the results of replacing its links by their targets, one at a time from the left. */
function spellingsOf(path: string): string[] {
  const spellings = [path];
  for (const spelling of spellings) {
    const link = prefixesOf(spelling).find((prefix) => targetOf(prefix) !== undefined);
    if (link === undefined || spellings.length > MAX_LINKS) break;
    spellings.push(resolve(dirname(link), targetOf(link) ?? '', relative(link, spelling)));
  }
  return spellings;
}

function targetOf(link: string): string | undefined {
  try {
    return readlinkSync(link);
  } catch {
    return undefined;
  }
}

/** Returns `/`, `/a` and `/a/b` for `/a/b`, and `a` and `a/b` for `a/b`. */
function prefixesOf(path: string): string[] {
  const names = path.split('/');
  return path === '' ? [] : names.map((_, i) => names.slice(0, i + 1).join('/') || '/');
}
