/** Checks what can be checked of the manual without running it. `manual.kernel.test.ts` runs its commands. */
import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import { fakeShell } from '../cluster/host/testing/fakes.ts'
import { commandsOf, manualPages } from '../test/e2e/manual.ts'
import { subcommandCatalog } from './catalog.ts'
import { commandOf } from './command-line.ts'

const pages = manualPages().filter((page) => page !== 'docs/reference/cli.md')

/** From code blocks and code spans. */
function linesOf(page: string): readonly string[] {
  const spans = Array.from(readFileSync(page, 'utf8').matchAll(/`([^`\n]+)`/g), ([, code = '']) => code)
  return [...commandsOf(page), ...spans].map((line) => line.replace(/ +# .*|"[^"]*"/g, ''))
}

/** The words that Skedia would refuse. */
async function unknownWords([name, ...words]: readonly string[]): Promise<readonly unknown[]> {
  const entry = subcommandCatalog.find((one) => one.name === name)
  if (entry === undefined) return [name]
  const parent = await commandOf(entry, fakeShell().stdout, () => {})
  const command = parent.commands.find((one) => [one.name(), ...one.aliases()].includes(words[0] ?? ''))
  if (!command && parent.commands.length > 0 && /^\w/.test(words[0] ?? '')) return [words[0]]
  const known = ['--help', ...(command ?? parent).options.flatMap(({ long, short }) => [long, short])]
  return words.filter((word) => /^--?[a-z]/.test(word) && !known.includes(word.split('=')[0]))
}

t.test('every skedia command, flag and npm script in the manual exists', async (t) => {
  const { scripts } = JSON.parse(readFileSync('package.json', 'utf8'))
  let count = 0
  for (const page of pages) {
    for (const line of linesOf(page)) {
      const script = /^npm run ([\w:]+)/.exec(line)?.[1]
      if (script) t.ok(scripts[script], `${page}: ${line}`)
      for (const [, args = ''] of line.matchAll(
        /(?:^|npx |&& |\$\()skedia ([a-z].*?)(?= -- | \| | && |\)|$)/g,
      )) {
        t.same(await unknownWords(args.replace(/'[^']*'/g, '').split(/ +/)), [], `${page}: ${line}`)
        count += 1
      }
    }
  }
  t.ok(count > 150, `${count} commands`)
})

t.test('every relative link leads to a file, and to a heading in it', async (t) => {
  const anchorsOf = (path: string) =>
    Array.from(readFileSync(path, 'utf8').matchAll(/^#+ (.*)$/gm), ([, heading = '']) =>
      heading
        .toLowerCase()
        .replace(/[^\w -]/g, '')
        .replaceAll(' ', '-'),
    )
  const broken = [...pages, 'CHANGELOG.md'].flatMap((page) =>
    Array.from(readFileSync(page, 'utf8').matchAll(/\]\((?!https?:)([^)#]*)(?:#([^)]+))?\)/g))
      .filter(([, file, anchor]) => {
        const path = file ? join(dirname(page), file) : page
        return !existsSync(path) || (anchor !== undefined && !anchorsOf(path).includes(anchor))
      })
      .map(([link]) => `${page}: ${link}`),
  )
  t.same(broken, [])
})
