/**
 * What test suites do to the package: they replace parts of their process, run in parallel, and get killed.
 */
import { execFile } from 'node:child_process'
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, resolve } from 'node:path'
import { promisify } from 'node:util'
import t, { type Test } from 'tap'
import { resources, startCluster } from '../../../cli/exports/index.ts'
import { nightly } from '../../../lib/platform/testing/skip.ts'
import { checkKilledRuns } from './killed-runs.ts'

const timeout = 600_000
t.setTimeout(timeout)

/** Runs Node in a project that has these files, and returns its output. */
async function runIn(t: Test, files: Readonly<Record<string, string>>, ...args: string[]): Promise<string> {
  const cwd = mkdtempSync(`${tmpdir()}/skedia-project-`)
  t.teardown(() => rmSync(cwd, { recursive: true }))
  for (const name of ['node_modules', 'tmp']) mkdirSync(`${cwd}/${name}`)
  symlinkSync(resolve('.'), `${cwd}/node_modules/skedia`)
  symlinkSync(resolve('node_modules/vitest'), `${cwd}/node_modules/vitest`)
  for (const [name, text] of Object.entries(files)) writeFileSync(`${cwd}/${name}`, text)
  const env = { ...process.env, TMPDIR: `${cwd}/tmp`, NO_COLOR: '1' }
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd, env, timeout: 240_000 })
  t.notMatch(readdirSync(`${cwd}/tmp`).join(), /skedia/, 'no directory is left')
  return stdout
}

const run = (t: Test, program: string) => runIn(t, { 'main.mjs': program }, 'main.mjs')
const vitest = ['node_modules/vitest/vitest.mjs', 'run', '--testTimeout=200000']

t.test('a cluster works under fake timers and stubs, in a deleted directory', { timeout }, async (t) => {
  const program = `
    import childProcess from 'node:child_process'
    import fs from 'node:fs'
    import https from 'node:https'
    import { mock } from 'node:test'
    import { startCluster } from 'skedia'
    fs.mkdirSync('gone'); process.chdir('gone'); fs.rmdirSync('../gone')
    mock.timers.enable({ now: 0 })
    const stubs = [[performance, 'now'], [fs, 'existsSync'], [childProcess, 'spawn'], [https, 'request']]
    for (const [owner, name] of stubs) mock.method(owner, name, () => 0)
    process.env = { TMPDIR: process.env.TMPDIR, PATH: '/missing', NODE_OPTIONS: '--require missing' }
    for (const isolation of ['process', 'inproc', 'sim']) {
      const cluster = await startCluster({ isolation, members: 1, nodes: 0 })
      await cluster.snapshot()
      await cluster.waitFor('Godot', () => false, { timeoutMs: 100 }).catch(({ message }) => console.log(message))
      await cluster.close()
    }`
  t.equal((await run(t, program)).match(/timed out after 100 ms waiting for Godot\n(?! +m1)/g)?.length, 3)
})

t.test("vitest's fake timers and jsdom's classes may precede the import", { timeout }, async (t) => {
  const spec = `
    import { runInNewContext } from 'node:vm'
    import { expect, test, vi } from 'vitest'
    vi.mock('node:fs')
    test('cluster', async () => {
      vi.useFakeTimers({ now: 0 })
      vi.stubGlobal('AbortController', class {})
      vi.stubGlobal('Uint8Array', runInNewContext('Uint8Array'))
      const { resources, startCluster } = await import('skedia')
      const cluster = await startCluster({ members: 1, nodes: 0 })
      await cluster.reset(await cluster.snapshot())
      const pods = cluster.client.resource(resources.pods)
      vi.useRealTimers()
      vi.useFakeTimers({ toFake: ['nextTick'] })
      for (const call of [() => pods.list(), () => cluster.leader(), () => startCluster()])
        await expect(call()).rejects.toThrow('process.nextTick')
      await (await startCluster({ isolation: 'sim', members: 1, nodes: 0 })).close()
      vi.useRealTimers()
      await cluster.close()
    })`
  t.match(await runIn(t, { 'a.spec.mjs': spec }, ...vitest, '--pool=threads'), /Tests +1 passed/)
})

t.test('a start that cannot work is refused with its cause and its fix', { timeout }, async (t) => {
  const refusal = (before: string, after: string, options = '') =>
    run(
      t,
      `import { mock } from 'node:test'; import fs from 'node:fs'; import net from 'node:net'; ${before}
      const { startCluster } = await import('skedia'); ${after}
      await startCluster({ members: 1, ${options} }).catch(({ message }) => console.log(message))`,
    )
  t.match(
    await refusal('mock.timers.enable()', ''),
    /^skedia was imported under fake timers; import it before/,
  )
  t.match(await refusal('fs.existsSync = () => false', ''), /^node:fs is mocked/)
  const blocked = "net.Socket.prototype.connect = () => { throw new Error('blocked') }"
  t.match(await refusal('', blocked), /^requests to 127.0.0.1 fail.*blocked\n +fix: /)
  t.match(await refusal('', "process.env.TMPDIR = '/missing'"), /^[^\n]*\/missing.*\n +fix: set TMPDIR/)
  t.match(
    await refusal('', '', 'extraArgs: { scheduler: { bogus: 1 } }'),
    /^[^\n]*bogus.*\n +fix: .*extraArgs/,
  )
})

t.test(
  'a start avoids a busy port and renders a kustomization, and its waits end in time',
  { timeout },
  async (t) => {
    const squatters = [10_001, 10_122].map((port) =>
      createServer()
        .on('error', () => {})
        .listen(port, '127.0.0.1'),
    )
    t.teardown(() => squatters.forEach((server) => server.close()))
    const manifests = t.testdir({
      'kustomization.yaml': 'resources: [bases/a.yaml]',
      bases: { 'a.yaml': '{ apiVersion: v1, kind: ConfigMap, metadata: { name: a } }' },
    })
    await using cluster = await startCluster({ members: 1, nodes: 0, manifests: [manifests] })
    await t.resolves(cluster.client.resource(resources.configMaps, 'default').get('a'))
    const { pid } = JSON.parse(readFileSync(`${dirname(cluster.kubeconfigPath)}/run/supervisor.json`, 'utf8'))
    process.kill(pid, 'SIGSTOP')
    await t.rejects(
      cluster.leader({ timeoutMs: 100 }),
      /^timed out after 100 ms[^]*state of the processes is unknown/,
    )
  },
)

t.test('a run that is killed after any step does not break the next', { timeout }, (t) =>
  checkKilledRuns(t, { members: 1, nodes: 0 }),
)

t.test('eight workers of vitest start clusters at the same moment', { ...nightly, timeout }, async (t) => {
  const spec = `
    import { readdirSync, writeFileSync } from 'node:fs'
    import { startCluster } from 'skedia'
    import { expect, test } from 'vitest'
    async function meet(point) {
      writeFileSync(point + process.pid, '')
      const count = () => readdirSync('.').filter((name) => name.startsWith(point)).length
      await expect.poll(count, { interval: 10, timeout: 100_000 }).toBe(8)
    }
    test('cluster', async () => {
      await meet('starting')
      const cluster = await startCluster()
      await cluster.apply({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'a' } })
      await meet('running')
      await cluster.close()
    })`
  const files = Object.fromEntries(Array.from({ length: 8 }, (_, at) => [`${at}.spec.mjs`, spec]))
  t.match(await runIn(t, files, ...vitest, '--maxWorkers=8'), /Tests +8 passed/)
})
