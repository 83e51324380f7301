/** Installs the package without scripts in an empty directory and uses it from there. */
import { execFile } from 'node:child_process'
import {
  cpSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { resolve } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { E2eCluster, testTimeoutMs } from './cluster.ts'

t.setTimeout(testTimeoutMs)

const tarballBytesMax = 3_000_000
const directory = mkdtempSync(`${tmpdir()}/skedia-package-`)
const cluster = new E2eCluster('package', 28_900)
t.teardown(async () => {
  await cluster.purge()
  rmSync(directory, { recursive: true, force: true })
})

async function run(command: string, ...args: readonly string[]): Promise<string> {
  const env = { ...process.env, XDG_STATE_HOME: cluster.stateHome, NO_COLOR: '1' }
  return (await promisify(execFile)(command, args, { cwd: directory, env, timeout: 120_000 })).stdout
}

t.test('the package is packed and installed', async (t) => {
  const { stdout } = await cluster.run('npm', [
    'pack',
    '--silent',
    '--ignore-scripts',
    '--pack-destination',
    directory,
  ])
  const tarball = `${directory}/${stdout.trim()}`
  const { size } = statSync(tarball)
  t.comment(`note: the tarball has ${Math.round(size / 1000)} kB`)
  t.ok(size < tarballBytesMax)
  writeFileSync(`${directory}/package.json`, '{"private":true,"type":"module"}')
  await run('npm', 'install', '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund', tarball)
})

t.test('the installed command starts a cluster and kills the leader', async (t) => {
  const skedia = (...args: readonly string[]) => run('npx', '--no', 'skedia', ...args, '--name', cluster.name)
  await cluster.purge()
  await skedia('up', '--detach', '--apiservers=1', '--runtime=fake', '--base-port=28900')
  t.match(await skedia('kill', 'leader'), /0 lost/)
  t.match(await skedia('down', '--purge'), /nothing left/)
})

t.test("the examples pass, and the README's test is one of them", async (t) => {
  cpSync('examples', directory, { recursive: true })
  const installed = readdirSync(`${directory}/node_modules`)
  for (const name of ['tap', 'vitest', '@kubernetes', '@types', 'fast-check'])
    if (!installed.includes(name))
      symlinkSync(resolve('node_modules', name), `${directory}/node_modules/${name}`)
  const shown = /```js\n([^`]+)```/.exec(readFileSync('README.md', 'utf8'))?.[1] ?? 'no example'
  t.match(readFileSync('examples/node-test.mjs', 'utf8'), shown)
  t.match(await run(process.execPath, '--test', 'node-test.mjs'), /pass 1/)
  t.match(await run(process.execPath, 'tap.mjs'), /pass: 1/)
  t.match(await run(process.execPath, 'properties.mjs'), /held/)
  t.match(
    await run(process.execPath, 'node_modules/vitest/vitest.mjs', 'run', '--testTimeout=60000'),
    /2 passed/,
  )
})

t.test('the type declarations are complete', async (t) => {
  const program = `
    import { type Kubernetes, resources, startCluster } from 'skedia'
    export { faults, linearizable } from 'skedia/testing'
    const cluster = await startCluster({ members: 3 })
    export const pod: Kubernetes.Pod = await cluster.client.resource(resources.pods).get('a')
    await cluster.apply(pod)
    // @ts-expect-error
    pod.spec?.contianers`
  writeFileSync(`${directory}/typed.ts`, program)
  const flags = ['--noEmit', '--strict', '--module', 'nodenext', '--types', 'node']
  t.equal(await run(process.execPath, resolve('node_modules/typescript7/bin/tsc'), ...flags, 'typed.ts'), '')
})
