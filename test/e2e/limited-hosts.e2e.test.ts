/** A host that lacks memory, Node 26 or LevelDB's binary gets a message that names the cause. */
import { writeFileSync } from 'node:fs'
import t from 'tap'
import { createNodeProcesses } from '../../lib/platform/node/processes.ts'
import { testTimeoutMs } from './cluster.ts'

const root = t.testdir()
const options = { timeout: testTimeoutMs }
t.setTimeout(testTimeoutMs)

const node = (env: Readonly<Record<string, string>>, ...args: readonly string[]) =>
  createNodeProcesses().run({
    command: process.execPath,
    args,
    env: { ...env, XDG_STATE_HOME: root },
    inheritsEnv: true,
    timeoutMs: testTimeoutMs,
    allowFailure: true,
  })

void t.test(
  'a history is inconclusive before the heap runs out, and the advice works',
  { ...options },
  async (t) => {
    const event = (type: string, steps: string) =>
      `{:type :${type}, :process 0, :f :txn, :value [${steps}]}\n`
    const transactions = Array.from(
      { length: 100_000 },
      (_, key) =>
        event('invoke', `[:append ${key} 1] [:r ${key} nil]`) +
        event('ok', `[:append ${key} 1] [:r ${key} [1]]`),
    )
    writeFileSync(`${root}/history.edn`, transactions.join(''))
    const replay = (NODE_OPTIONS: string) =>
      node({ NODE_OPTIONS }, 'bin/skedia.js', 'replay', root, '--model=list-append', `--runs=${root}/runs`)
    let advice = ''
    for (const [heapMiB, stage] of [
      [32, 'reading'],
      [80, 'reading'],
      [256, 'checking'],
    ] as const) {
      const result = await replay(`--max-old-space-size=${heapMiB}`)
      t.match(result, { code: 2, stdout: `${stage} the history needs more than Node's heap` })
      advice = /NODE_OPTIONS=([^\s,]+)/.exec(result.stdout)?.[1] ?? ''
    }
    t.match(await replay(advice), { code: 0, stdout: '✓ held' })
  },
)

void t.test('an older Node is refused by the command and the library', { ...options }, async (t) => {
  writeFileSync(`${root}/old.cjs`, "Object.defineProperty(process.versions, 'node', { value: '24.1.0' })")
  const oldNode = (...args: string[]) => node({}, '--require', `${root}/old.cjs`, ...args)
  const stderr = 'skedia needs Node 26 or later — this is Node 24.1.0'
  t.match(await oldNode('bin/skedia.js', 'version'), { code: 64, stderr })
  t.match(await oldNode('-e', "import('skedia')"), { code: 1, stderr })
  t.match(await oldNode('-e', "require('skedia/testing')"), { code: 1, stderr })
})

void t.test("without LevelDB's binary, only a store on disk is refused", { ...options }, async (t) => {
  // The addon's loader then looks for the binary of another architecture.
  const env = { npm_config_arch: 'riscv64', PREBUILDS_ONLY: '1' }
  const refusal = {
    code: 70,
    stderr: /classic-level, cannot be loaded: No native build[^]*npm rebuild[^]*E_NOT_BUILT/,
  }
  t.match(await node(env, 'bin/skedia.js', 'up', '--detach', '--minimal', '--runtime=fake'), refusal)
  t.match(await node(env, 'bin/skedia.js', 'doctor'), { code: 1, stdout: /✗ LevelDB .*\n +fix: npm rebuild/ })
  const program = `
    const cluster = await (await import('skedia')).startCluster({ isolation: 'sim', members: 1, nodes: 0 })
    await cluster.close()`
  t.match(await node(env, '--input-type=module', '-e', program), { code: 0 })
})

void t.test(
  'the library works without util.transferableAbortController, as in Deno',
  { ...options },
  async (t) => {
    const program = `
    delete require('node:util').transferableAbortController
    import('skedia/testing').then(({ linearizable }) => linearizable([{ type: 'write', value: 1, callMs: 0, returnMs: 1 }]))`
    t.match(await node({}, '-e', program), { code: 0 })
  },
)
