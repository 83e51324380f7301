/** The manual's installation commands, from a clone that was never built, with default settings. */
import { execSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'

const root = mkdtempSync(`${tmpdir()}/skedia-installation-`)
const manual = readFileSync('docs/installation.md', 'utf8')
const env = {
  ...process.env,
  PATH: `${root}/managers/node_modules/.bin:${process.env['PATH']}`,
  XDG_STATE_HOME: `${root}/state`,
  YARN_ENABLE_TELEMETRY: '0',
  YARN_NPM_REGISTRY_SERVER: execSync('npm config get registry', { encoding: 'utf8' }).trim(),
}

t.setTimeout(1_800_000)
t.teardown(() => rmSync(root, { recursive: true }))

function run(directory: string, command: string): string {
  const cwd = `${root}/${directory}`
  mkdirSync(cwd, { recursive: true })
  return execSync(command, { cwd, env, encoding: 'utf8', stdio: 'pipe', timeout: 600_000 }).trim()
}

execSync(`git clone --quiet . "${root}/clone"`)
run('managers', 'npm install --prefix . pnpm@12 @yarnpkg/cli-dist@4')
const tarball = `${root}/clone/${run('clone', 'npm pack').split('\n').at(-1)}`

const program = `import { startCluster } from 'skedia'
  const cluster = await startCluster({ isolation: 'process' })
  await cluster.apply({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'a' } })
  console.log('applied')
  await cluster.close()`

for (const [manager, exec] of Object.entries({ npm: 'npx', pnpm: 'pnpm exec', yarn: 'yarn' })) {
  t.test(`with ${manager}, the command and the library start a cluster`, async (t) => {
    const command = new RegExp(`^ {4}(${manager} .*)/path/to/skedia-<version>.tgz`, 'm').exec(manual)?.[1]
    run(manager, `echo {} >package.json && ${command}${tarball}`)
    t.teardown(() => {
      run(manager, `${exec} skedia down --purge`)
    })
    t.notMatch(
      run(manager, `${exec} skedia up --detach --minimal --runtime fake --base-port 31400 2>&1`),
      'exited',
    )
    writeFileSync(`${root}/${manager}/test.mjs`, program)
    t.equal(run(manager, `${manager === 'yarn' ? 'yarn ' : ''}node test.mjs`), 'applied')
  })
}
