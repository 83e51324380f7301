/**
 * Checks project rules that no linter covers. Prints one line per violation and exits with 1 if there is any.
 */
import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { isDefined } from '../lib/platform/narrowing.ts'
import { moduleNames, sourcePaths } from './sources.ts'

const root = process.cwd()

interface Source {
  readonly path: string
  readonly lines: readonly string[]
  readonly isTest: boolean
  readonly isGenerated: boolean
}

function readSources(): readonly Source[] {
  return sourcePaths().map((path) => ({
    path,
    lines: readFileSync(join(root, path), 'utf8').split('\n'),
    isTest: /\.(test|conformance)\.ts$/.test(path) || path.includes('/e2e/'),
    isGenerated: path.includes('/generated/') || path === 'lib/api/types.ts',
  }))
}

interface LineRule {
  readonly name: string
  readonly pattern: RegExp
  readonly applies: (source: Source) => boolean
  readonly instead: string
}

const inProduction = (source: Source): boolean => !source.isTest && !source.isGenerated
const abovePlatform = (source: Source): boolean =>
  inProduction(source) &&
  !/^(lib\/platform|raft\/example\.ts|tools|test\/(bench|conformance|containerd|power-cuts|processes|planted|tlc)|harness\/real|harness\/sim\/(main|worker|search\/patch)\.ts)/.test(
    source.path,
  )

const lineRules: readonly LineRule[] = [
  {
    name: 'ambient time',
    pattern: /\bnew Date\(\)|\bDate\.now\(/,
    applies: abovePlatform,
    instead: 'lib/platform/clock.ts',
  },
  {
    name: 'ambient environment',
    pattern: /\bprocess\.(env|argv|exit|cwd|hrtime)\b/,
    applies: abovePlatform,
    instead: 'lib/platform/node',
  },
  {
    name: 'leaking signal',
    pattern: /\bAbortSignal\.any\(/,
    applies: inProduction,
    instead: 'withAnySignal',
  },
  {
    name: 'any',
    pattern: /(: any\b|\bas any\b|<any>)/,
    applies: (source) => inProduction(source) && source.path !== 'tools/tidy.ts',
    instead: 'unknown, parsed once',
  },
  {
    name: 'unfinished',
    pattern: /\b(TODO|FIXME|XXX|HACK)\b|not implemented/,
    applies: (source) => source.path !== 'tools/tidy.ts',
    instead: 'finished code',
  },
  {
    name: 'skipped or focused test',
    pattern: /\bt\.(skip|todo|only)\(|\b(skip|todo|only): /,
    applies: (source) => source.isTest,
    instead: 'skip() from lib/platform/testing/skip.ts',
  },
  {
    name: 'enum or namespace',
    pattern: /^\s*(export )?(declare )?(const )?(enum|namespace) [A-Z]\w* *\{/,
    applies: inProduction,
    instead: 'a union of literals',
  },
  { name: 'default export', pattern: /^export default /, applies: inProduction, instead: 'a named export' },
]

function checkLines(sources: readonly Source[]): string[] {
  const problems: string[] = []
  for (const source of sources) {
    for (const rule of lineRules) {
      if (!rule.applies(source)) continue
      source.lines.forEach((line, index) => {
        const code =
          rule.name === 'unfinished'
            ? line
            : line.replace(/\/\/.*$|^\s*\/?\*.*$/, '').replace(/'[^']*'|`[^`]*`/g, "''")
        if (rule.pattern.test(code))
          problems.push(`${source.path}:${index + 1}: ${rule.name}: use ${rule.instead} instead`)
      })
    }
  }
  return problems
}

/** In the bundle, a dynamically imported CommonJS package has only a default export. */
function checkDynamicImports(sources: readonly Source[]): string[] {
  return sources
    .filter(
      (source) =>
        inProduction(source) && /import\('(?!\.|node:)[^']+'\)(?!\)\.default)/.test(source.lines.join('\n')),
    )
    .map(({ path }) => `${path}: use the default export of a dynamically imported package`)
}

/** The product deletes trees only at paths that `treePath` has validated. */
function checkDeletions(sources: readonly Source[]): string[] {
  const patterns = [
    /\brm(dir)?(Sync)?\((?!treePath\().*recursive/,
    /'rm',[^\]]*'-(\w*r|-recursive)/i,
    /\bremove(Large)?Tree\(([^()`]*,)?\s*`[^`]*\/\$\{/,
  ]
  return sources
    .filter(
      (source) =>
        inProduction(source) &&
        !/^(lib\/platform|test|tools|harness(?!\/controller-test))\/|\/testing\/|\.fixture\./.test(
          source.path,
        ),
    )
    .filter(({ lines }) => patterns.some((pattern) => pattern.test(lines.join('\n'))))
    .map(
      ({ path }) => `${path}: delete a tree with removeTree or removalCommand, and pass each id separately`,
    )
}

/** The formatter does not wrap comments. Diagrams and tables are exempt. */
function checkCommentWidths(sources: readonly Source[]): string[] {
  const width: number = JSON.parse(readFileSync('biome.json', 'utf8')).formatter.lineWidth
  const isTooWide = (line: string): boolean =>
    line.length > width && /^\s*(\/\*\*|\*|\/\/) (?!\||.*─)/.test(line)
  return sources
    .filter((source) => !source.isGenerated)
    .flatMap(({ path, lines }) =>
      lines
        .map((line, index) =>
          isTooWide(line) ? `${path}:${index + 1}: a comment wider than ${width} columns` : undefined,
        )
        .filter(isDefined),
    )
}

function checkNames(sources: readonly Source[]): string[] {
  const junk = sources.filter((source) =>
    /(^|\/)(utils?|helpers?|common|misc|shared)(\.|\/|-)/.test(source.path),
  )
  const notKebab = sources.filter(
    (source) => !/^[a-z0-9][a-z0-9-]*(\.[a-z0-9-]+)*\.tsx?$/.test(source.path.split('/').at(-1) ?? ''),
  )
  return [
    ...junk.map((source) => `${source.path}: the name is too generic; name the file after its contents`),
    ...notKebab.map((source) => `${source.path}: file names are kebab-case nouns`),
  ]
}

function checkHeaders(sources: readonly Source[]): string[] {
  const headless = sources.filter(
    (source) =>
      inProduction(source) &&
      !(source.lines[0] ?? '').startsWith('/**') &&
      source.path.split('/').at(-1) !== 'index.ts',
  )
  return headless.map((source) => `${source.path}:1: add a header comment that states the file's purpose`)
}

function checkTests(sources: readonly Source[]): string[] {
  const empty = sources.filter(
    (source) =>
      source.path.endsWith('.test.ts') &&
      !source.lines.some((line) => /\b(t|tap)\.test\(|Conformance\(/.test(line)),
  )
  return empty.map((source) => `${source.path}: a test file without a test`)
}

/** For each catalog, the pattern of an exported entry in its directory. */
const entryPatterns: Readonly<Record<string, RegExp>> = {
  'lib/api/catalog.ts': /^export const (\w+) = defineKind\b/gm,
  'lib/api/cel/library/catalog.ts': /^export const (\w+): readonly Overload\[\]/gm,
  'apiserver/admission/catalog.ts': /^export function (\w+)\([^)]*\): AdmissionPlugin /gm,
  'apiserver/authn/catalog.ts': /^export function (\w+)\([^)]*\): TokenAuthenticator /gm,
  'apiserver/authz/catalog.ts': /^export (?:class|function) (\w+)(?: implements|\([^)]*\):) Authorizer /gm,
  'apiserver/registry/hook-catalog.ts': /^export function (\w+)\([^)]*\): ResourceHook /gm,
  'apiserver/subresources/catalog.ts': /^export (?:async )?function (\w+)\([^)]*\): Promise<HttpResponse> /gm,
  'cli/catalog.ts': /^export const (\w+)(?:: Subcommand\b| = \w+Command\()/gm,
  'controllers/catalog.ts': /^export const (\w+)(?:: ControllerDefinition\b| = \w+Controller\b)/gm,
  'harness/checkers/invariants/catalog.ts': /^export const (\w+): ControllerInvariant\b/gm,
  'harness/checkers/models/catalog.ts': /^export function (\w+)\([^)]*\): CatalogModel</gm,
  'harness/workloads/catalog.ts': /^export const (\w+): SimWorkload\b/gm,
  'harness/sim/layers/catalog.ts': /^export const (\w+): Layer\b/gm,
  'scheduler/plugins/catalog.ts': /^export function (\w+)\([^)]*\): Plugin /gm,
}

/** Checks that every entry is listed in its catalog, and that every catalog has a pattern. */
function checkCatalogs(sources: readonly Source[]): string[] {
  return sources
    .filter(({ path }) => path.endsWith('catalog.ts'))
    .flatMap(({ path, lines }) => {
      const pattern = entryPatterns[path]
      if (pattern === undefined) return [`${path}: add a pattern for its entries to tools/tidy.ts`]
      const entries = sources
        .filter(
          (source) =>
            source.path.startsWith(`${dirname(path)}/`) &&
            inProduction(source) &&
            !source.path.endsWith('.fixture.ts'),
        )
        .flatMap((source) =>
          [...source.lines.join('\n').matchAll(pattern)].map(([, name = '']) => ({ source, name })),
        )
      if (entries.length === 0) return [`${path}: its pattern in tools/tidy.ts finds no entry`]
      const listed = new Set(lines.join('\n').split(/\W+/))
      const missing = entries.filter(({ name }) => !listed.has(name))
      return missing.map(({ source, name }) => `${source.path}: ${name} is missing from ${path}`)
    })
}

function checkModuleReadmes(): string[] {
  const missing = moduleNames().filter((moduleName) => !existsSync(join(root, moduleName, 'README.md')))
  return missing.map((moduleName) => `${moduleName}/: no README.md`)
}

/** Each path that the reading path names exists. */
function checkReadingPath(): string[] {
  const path = 'docs/reading-path.md'
  if (!existsSync(join(root, path))) return [`${path}: missing`]
  const named = [...readFileSync(join(root, path), 'utf8').matchAll(/`([a-z]+(?:\/[a-z0-9-]+)+\.ts)`/g)].map(
    (match) => match[1] ?? '',
  )
  if (named.length < 15) return [`${path}: names only ${named.length} files`]
  return named
    .filter((file) => !existsSync(join(root, file)))
    .map((file) => `${path}: ${file} does not exist`)
}

const sources = readSources()
if (sources.length < 50)
  throw new Error(`tidy saw only ${sources.length} sources: run it from the project's root`)
const problems = [
  ...checkLines(sources),
  ...checkDynamicImports(sources),
  ...checkDeletions(sources),
  ...checkCommentWidths(sources),
  ...checkNames(sources),
  ...checkHeaders(sources),
  ...checkTests(sources),
  ...checkCatalogs(sources),
  ...checkModuleReadmes(),
  ...checkReadingPath(),
]
for (const problem of problems) process.stdout.write(`${problem}\n`)
process.stdout.write(`tidy: ${sources.length} files, ${problems.length} problems\n`)
process.exitCode = problems.length > 0 ? 1 : 0
