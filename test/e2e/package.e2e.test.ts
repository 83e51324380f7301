/** Installs the package without scripts in an empty directory and uses it from there. */
import { execFile } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { resolve } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { nightly } from '../../lib/platform/testing/skip.ts'
import { E2eCluster, testTimeoutMs } from './cluster.ts'

t.setTimeout(2 * testTimeoutMs)

/** The playground is 1.2 MB of this. */
const tarballBytesMax = 4_500_000
/** The test's directory has links to these of the repository. */
const linkedModules = ['tap', 'vitest', '@kubernetes', '@types', 'fast-check']
const compiler = resolve('node_modules/typescript7/bin/tsc')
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

/** Replaces a package in the test's directory with the repository's `source`. */
function link(name: string, source: string = name): void {
  rmSync(`${directory}/node_modules/${name}`, { recursive: true, force: true })
  symlinkSync(resolve('node_modules', source), `${directory}/node_modules/${name}`)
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
  await run(
    'npm',
    'install',
    '--ignore-scripts',
    '--prefer-offline',
    '--no-audit',
    '--no-fund',
    tarball,
    'jest@30.5.2',
  )
  t.notOk(existsSync(`${directory}/node_modules/@clinic`), 'clinic is optional')
  for (const name of linkedModules) link(name)
})

t.test('the package contains the playground', async (t) => {
  await run('npx', '--no', '--', 'skedia', 'playground')
  t.match(readFileSync(`${directory}/playground.html`, 'utf8'), '<script id="worker"')
})

t.test('the programs that were written for earlier releases compile and pass', async (t) => {
  cpSync('test/e2e/consumers', directory, { recursive: true })
  link('fast-check', 'fast-check4')
  t.teardown(() => link('fast-check'))
  const programs = readdirSync(directory).filter((name) => name.startsWith('release-'))
  t.equal(
    await run(process.execPath, compiler, '--strict', '--module', 'nodenext', '--types', 'node', ...programs),
    '',
  )
  t.match(await run('npx', '--no', '--', 'skedia', '--version'), /\d+\.\d+\.\d+/)
  await cluster.purge()
  await t.resolves(run(process.execPath, 'release-0.1.0.mjs', cluster.name, 'up', '28900'), '0.1.0')
  await t.resolves(run(process.execPath, 'release-0.2.0.mjs'), '0.2.0')
  await t.resolves(run(process.execPath, 'release-0.3.0.mjs', cluster.name), '0.3.0')
  await t.resolves(run(process.execPath, 'release-0.4.0.mjs', cluster.name), '0.4.0')
  await t.resolves(run(process.execPath, 'release-0.7.0.mjs'), '0.5.0 to 0.7.0')
  await t.resolves(run(process.execPath, 'release-0.8.0.mjs'), '0.8.0')
  await t.resolves(run(process.execPath, 'release-0.1.0.mjs', cluster.name, 'down'), '0.1.0')
})

t.test('the examples pass', async (t) => {
  cpSync('examples', directory, { recursive: true })
  t.match(await run(process.execPath, '--test', 'node-test.mjs'), /pass 1/)
  t.match(await run(process.execPath, 'tap.mjs'), /pass: 1/)
  t.match(await run(process.execPath, 'properties.mjs'), /held/)
  t.match(
    await run(
      process.execPath,
      'node_modules/vitest/vitest.mjs',
      'run',
      'vitest.spec',
      '--testTimeout=60000',
    ),
    /2 passed/,
  )
})

t.test("a warning is printed under tap, which turns off Node's warnings", async (t) => {
  const program = `
    import { faults } from 'skedia/testing'
    import t from 'tap'
    t.ok(faults({ kind: 'kill' }))`
  writeFileSync(`${directory}/warns.mjs`, program)
  const tap = 'node node_modules/tap/dist/esm/run.mjs --disable-coverage warns.mjs'
  t.match(await run('sh', '-c', `${tap} 2>&1`), 'SkediaWarning: faults ignores the unknown option "kind"')
})

t.test('the examples that search for a counterexample find it', async (t) => {
  t.match(
    await run(process.execPath, 'stale-read.mjs'),
    /^\[\{"kind":"partition"[^{]*\]\nviolated\n.*read the older/,
  )
  t.match(
    readFileSync(`${directory}/runs/stale-read/report.html`, 'utf8'),
    /It cannot be next.*becomes the leader of term/s,
  )
  t.match(await run(process.execPath, 'lock.mjs').catch((error: unknown) => error), {
    code: 1,
    stdout: /cannot be extended/,
  })
  t.match(await run(process.execPath, 'lock.mjs', '--fenced'), /held/)
})

t.test("the tutorial's history file gives its transcript, and a user's module can judge it", async (t) => {
  const replay = (...args: string[]) =>
    run(process.execPath, 'node_modules/skedia/bin/skedia.js', 'replay', ...args).catch(
      (error: unknown) => error,
    )
  const page = readFileSync('docs/tutorials/linearizability.md', 'utf8')
  const shown = /^ {5}✗ violated\n(.+\n)+/m.exec(page)?.[0].replace(/^ {4}/gm, '') ?? 'a transcript'
  t.match(await replay('history.jsonl', '--model', 'register'), { code: 1, stdout: shown })
  t.match(await replay('history.jsonl'), { code: 64, stderr: /--model register/ })
  t.match(await replay('history.jsonl', '--model', 'queue'), { code: 64, stderr: /in line 1 needs an input/ })
  writeFileSync(`${directory}/lax.mjs`, 'export default { init: () => 0, step: () => [true, 0] }')
  t.match(await replay('history.jsonl', '--model', 'lax.mjs'), /✓ held/)
})

t.test('the first fault test fails, and passes with the fix that its page gives', async (t) => {
  const page = readFileSync('docs/tutorials/first-fault-test.md', 'utf8')
  const [program, fix] = Array.from(page.matchAll(/```js\n(.*?)```/gs), ([, code]) => code ?? '')
  const test = (text = '') => {
    writeFileSync(`${directory}/keys.test.mjs`, text)
    return run(process.execPath, '--test', 'keys.test.mjs')
  }
  t.match(await test(program).catch((error: { stdout: string }) => error.stdout), /2 !== 1/)
  const fixed = program?.replace(/.*generateName.*\n/, () => fix ?? '')
  t.match(await test(fixed), /pass 1/)
  t.match(await test(fixed?.replace('loseResponse', 'crashAfter')), /pass 1/)
})

t.test('Jest with its defaults, and CommonJS, load the package', async (t) => {
  await t.resolves(run(process.execPath, 'node_modules/jest/bin/jest.js', '--config={}', '--rootDir=jest'))
  const program = "import('skedia').then((one) => console.log(one.ApiError === require('skedia').ApiError))"
  t.equal(await run(process.execPath, '--input-type=commonjs', '-e', program), 'true\n')
  writeFileSync(
    `${directory}/typed.cts`,
    `import { type Cluster, startCluster } from 'skedia'
    export { faults } from 'skedia/testing'
    export const cluster: Promise<Cluster> = startCluster()`,
  )
  const compile = (module: string) =>
    run(
      process.execPath,
      compiler,
      '--noEmit',
      '--strict',
      '--module',
      module,
      '--types',
      'node',
      'typed.cts',
    )
  t.equal(await compile('nodenext'), '')
  // fast-check 5 is only an ES module, which `node16` does not let a CommonJS file import.
  link('fast-check', 'fast-check4')
  t.teardown(() => link('fast-check'))
  t.equal(await compile('node16'), '')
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
  t.equal(await run(process.execPath, compiler, ...flags, 'typed.ts'), '')
})

t.test("skedia profile uses the project's own clinic", { ...nightly, timeout: testTimeoutMs }, async (t) => {
  const { peerDependencies } = JSON.parse(readFileSync('package.json', 'utf8'))
  const flame = `@clinic/flame@${peerDependencies['@clinic/flame']}`
  // npm would follow the link of a scope, and prune the repository's own packages.
  for (const name of linkedModules) unlinkSync(`${directory}/node_modules/${name}`)
  await run('npm', 'install', '--ignore-scripts', '--no-audit', '--no-fund', flame)
  await cluster.create('--minimal', '--runtime=fake')
  const cache = `${directory}/cache`
  const profile = ['npx', 'skedia', 'profile', 'leader', '--time=1s', `--name=${cluster.name}`]
  t.match(await run('env', `XDG_CACHE_HOME=${cache}`, ...profile), /\.clinic-flame\.html\n$/)
  const cached = existsSync(`${cache}/skedia`) ? readdirSync(`${cache}/skedia`) : []
  t.notMatch(cached.join(), 'clinic', 'nothing was installed')
})
