import { readFileSync } from 'node:fs'
import t from 'tap'
import { CliError, errorCodes, errorObject, formatError } from '../lib/component/cli-error.ts'
import { fakeShell } from '../cluster/host/testing/fakes.ts'
import { version } from '../cluster/version.ts'
import { subcommandCatalog } from './catalog.ts'
import { commandOf } from './command-line.ts'
import { examples } from './examples.ts'
import { main } from './main.ts'
import { defined } from '../lib/platform/assert.ts'

void t.test(
  'without a command it lists the commands and exits with 64, and a topic has the rest',
  async (t) => {
    const shell = fakeShell()
    t.equal(await main(shell), 64)
    t.notMatch(shell.out.join(''), 'kubelet')
    const topic = fakeShell({ args: ['help', 'components'] })
    t.equal(await main(topic), 0)
    for (const { name } of subcommandCatalog) t.match([...shell.out, ...topic.out].join(''), `\n  ${name} `)
  },
)

void t.test('every command in the catalog loads and has help', async (t) => {
  for (const entry of subcommandCatalog) {
    const shell = fakeShell({ args: [entry.name, '--help'] })
    t.equal(await main(shell), 0, entry.name)
    t.match(shell.out.join(''), /Usage: skedia/, entry.name)
  }
})

void t.test('unknown commands and flags are usage errors with a fix', async (t) => {
  for (const args of [['upp'], ['up', '--foo'], ['kill'], ['up', '--members', '2']]) {
    const shell = fakeShell({ args })
    t.equal(await main(shell), 64, args.join(' '))
    t.match(
      shell.err.join(''),
      /✗ .*\n {2}fix {4}.*skedia(\.js)? .*\n[^]* {2}code {3}E_USAGE {4}docs\/errors.md#e_usage\n/,
      args.join(' '),
    )
  }
})

void t.test('a misspelled flag is reported instead of the missing required flag', async (t) => {
  const shell = fakeShell({ args: ['apiserver', '--nmae=a1'] })
  t.equal(await main(shell), 64)
  t.match(shell.err.join(''), /skedia apiserver: unknown option '--nmae'\n/)
})

void t.test('with --json the error is one JSON object', async (t) => {
  const shell = fakeShell({ args: ['status', '--json', '--dir', '/nowhere'] })
  t.equal(await main(shell), 1)
  t.match(JSON.parse(shell.out.join('')), { v: 1, type: 'error', code: 'E_NO_CLUSTER', exitCode: 1 })
})

void t.test('an error has four parts', async (t) => {
  const error = new CliError({
    code: 'E_PORT_IN_USE',
    message: 'm2 cannot listen on 127.0.0.1:2380',
    found: 'held by pid 4121 (etcd)',
    fixes: [{ command: 'skedia up --base-port 12379', why: 'another port range' }],
  })
  t.equal(
    formatError(error),
    '✗ m2 cannot listen on 127.0.0.1:2380 — held by pid 4121 (etcd)\n' +
      '  fix    skedia up --base-port 12379   another port range\n' +
      '  code   E_PORT_IN_USE    docs/errors.md#e_port_in_use\n',
  )
  t.match(errorObject(error), { exitCode: 73 })
})

void t.test('docs/errors.md explains every code', async (t) => {
  const text = readFileSync('docs/errors.md', 'utf8')
  for (const [code, exitCode] of Object.entries(errorCodes)) {
    t.match(text, new RegExp(`^## ${code}$`, 'm'), code)
    t.match(text, new RegExp(`## ${code}\\n\\nExit code ${exitCode}\\.`), `${code} and its exit code`)
  }
})

void t.test('the version is that of package.json', async (t) => {
  t.equal(JSON.parse(readFileSync('package.json', 'utf8')).version, version)
})

void t.test("every example appears in its command's help and parses", async (t) => {
  for (const [line] of examples) {
    const [, subcommand, ...args] = line.replace(/ [|>].*/, '').split(' ')
    const entry = subcommandCatalog.find(({ name }) => name === subcommand)
    const shell = fakeShell()
    const command = entry && (await commandOf(entry, shell.stdout, () => {}))
    t.doesNotThrow(() => command?.parse(args, { from: 'user' }), line)
    command?.outputHelp()
    t.match(shell.out.join(''), line)
  }
})

void t.test('a command without its subcommand lists the subcommands', async (t) => {
  const shell = fakeShell({ args: ['completion'] })
  t.equal(await main(shell), 64)
  t.match(shell.out.join(''), /bash[^]*fish[^]*zsh/)
})

void t.test('completion offers commands, subcommands, flags, choices and targets', async (t) => {
  const offers = {
    sta: 'status start',
    'image lo': 'load',
    'image load --ta': '--tag',
    'up --runtime f': 'fake',
    'up --dir ': '',
    'kill le': 'leader',
    'nonsense --': '',
  }
  for (const [typed, offered] of Object.entries(offers)) {
    const shell = fakeShell({ args: ['completion', 'words', '--', ...typed.split(' ')] })
    t.equal(await main(shell), 0)
    t.equal(shell.out.join('').trim().replaceAll('\n', ' '), offered, typed)
  }
})

void t.test('a fix selects the same cluster as the failed command', async (t) => {
  const shell = fakeShell({ args: ['status', '--dir=/no where'] })
  await main(shell)
  t.match(shell.err.join(''), /skedia(\.js)? up --dir '\/no where'/)
})

void t.test('all unknown flags are reported at once', async (t) => {
  const shell = fakeShell({ args: ['scheduler', '--one=1', '--kubeconfig=k', '--two', 'x'] })
  t.equal(await main(shell), 64)
  t.match(shell.err.join(''), "unknown options '--one', '--two'")
})

void t.test('a suggested command begins as the user began, except in JSON', async (t) => {
  const text = fakeShell({ args: ['stop', ...[]], env: { npm_command: 'exec' } })
  const json = fakeShell({ args: ['stop', ...['--json']], env: { npm_command: 'exec' } })
  for (const shell of [text, json]) await main(defined(shell, 'a shell'))
  t.match(text?.err.join(''), /fix +npx skedia down --help\n +npx skedia kill --help\n/)
  t.equal(JSON.parse(json?.out.join('') ?? '').fix[0].command, 'skedia down --help')
})
