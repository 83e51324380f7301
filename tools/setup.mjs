/**
 * Prepares a fresh clone: installs the locked npm dependencies, rebuilds if sources have changed and, as root with
 * apt-get, installs missing system packages. It is plain JavaScript because it runs before the build.
 *
 *     node tools/setup.mjs             dependencies, and the build up to the bundle
 *     node tools/setup.mjs --modules   stops before the bundle (see build.mjs)
 *     node tools/setup.mjs --package   also the type declarations and the playground
 *     node tools/setup.mjs --playground   only the playground, after an earlier build
 *     node tools/setup.mjs --system    also the packages for running containers
 *     node tools/setup.mjs --tests     also the packages for tests and benchmarks
 */
import { spawnSync } from 'node:child_process'
import { existsSync, lstatSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { outdatedNodeProblem } from '../bin/node-version.js'
import { removeServicePolicy, withServicesDenied } from './service-policy.mjs'

if (process.platform === 'win32') {
  console.error('Skedia does not run on native Windows. Use WSL2: https://learn.microsoft.com/windows/wsl/install')
  process.exit(64)
}

const root = dirname(dirname(fileURLToPath(import.meta.url)))

/** Needed only by tests and benchmarks. Their services are neither started nor enabled. */
const testPackages = [
  { program: 'chromium', package: 'chromium', why: 'for the dashboard and playground tests' },
  { program: 'firefox-esr', package: 'firefox-esr', why: 'for the playground tests' },
  { program: 'etcd', package: 'etcd-server', why: 'for comparisons with the store' },
  { program: 'etcdctl', package: 'etcd-client', why: 'for the etcd API tests' },
  { program: 'redis-cli', package: 'redis-tools', why: 'for the tutorial on applications' },
  { program: 'containerd', package: 'containerd', why: 'for the CRI tests' },
  { program: 'docker-registry', package: 'docker-registry', why: 'for the tests of image pulls' },
  { program: '/usr/lib/python3/dist-packages/etcd3', package: 'python3-etcd3', why: 'for the etcd API tests' },
  { program: '/usr/lib/python3/dist-packages/kubernetes', package: 'python3-kubernetes', why: 'for the client tests' },
  { program: 'slirp4netns', package: 'slirp4netns', why: 'for the rootless tests' },
  { program: 'newuidmap', package: 'uidmap', why: 'for the rootless tests' },
  { program: 'crun', package: 'crun', why: 'for the test of another OCI runtime' },
  { program: 'sudo', package: 'sudo', why: 'for the sudo tests' },
  { program: 'curl', package: 'curl', why: "for the manual's commands" },
  { program: 'jq', package: 'jq', why: "for the manual's commands" },
  { program: '/usr/include/dlfcn.h', package: 'libc6-dev', why: 'for the test that steps the clock' },
  { program: 'cc', package: 'gcc', why: 'for the test that steps the clock' },
  { program: 'strace', package: 'strace', why: 'for the power cut tests' },
  { program: 'vde_switch', package: 'vde-switch', why: 'for the test of a slow network' },
  { program: 'wirefilter', package: 'vde-wirefilter', why: 'for the test of a slow network' },
  { program: 'mkfs.ext4', package: 'e2fsprogs', why: 'for the power cut tests' },
  { program: 'nats-server', package: 'nats-server', why: 'for the power cut tests' },
  { program: 'sqlite3', package: 'sqlite3', why: 'for the power cut tests' },
  { program: 'pg_ctlcluster', package: 'postgresql', why: 'for the power cut tests' },
  { program: 'redis-check-rdb', package: 'redis-tools', why: 'for the workload tests' },
]

function fail(message) {
  process.stderr.write(`✗ ${message}\n`)
  process.exit(1)
}

function checkNodeVersion() {
  const problem = outdatedNodeProblem()
  if (problem) fail(`${problem}\n  fix    install a newer Node (https://nodejs.org) and run this again`)
}

function run(command, args, options = {}) {
  const result = spawnSync(command, args, { cwd: root, stdio: ['ignore', 'inherit', 'inherit'], ...options })
  if (result.error) fail(`${command} could not be started: ${result.error.message}`)
  return result.status ?? 1
}

function readJson(path) {
  return existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : undefined
}

/** Compares versions, because every checkout changes timestamps. */
function findOutdatedDependency() {
  const { packages } = readJson(join(root, 'package-lock.json'))
  return Object.keys(packages).find((path) => {
    const installed = readJson(join(root, path, 'package.json'))
    return installed === undefined ? !packages[path].optional : path !== '' && installed.version !== packages[path].version
  })
}

function installDependencies() {
  const outdated = findOutdatedDependency()
  if (outdated === undefined) return
  if (lstatSync(join(root, 'node_modules'), { throwIfNoEntry: false })?.isSymbolicLink()) {
    fail(`${outdated} does not match package-lock.json, and node_modules is a symlink\n  fix    run npm ci in the checkout that owns it`)
  }
  // The output of `npm pack` is the tarball's name, and its flags reach this npm through the environment.
  process.stderr.write('setup: installing the locked npm dependencies (npm ci)\n')
  const flags = ['--ignore-scripts', '--include=dev', '--no-dry-run', '--loglevel=error']
  // npm 11.17 to 11.19 pass allow-scripts on to their children, and refuse it from the environment.
  const env = { ...process.env, npm_config_allow_scripts: undefined }
  if (run('npm', ['ci', ...flags], { env, stdio: ['ignore', 2, 2] }) !== 0) fail('npm ci failed; its output is above')
}

function isInstalled({ program }) {
  return program.startsWith('/') ? existsSync(program) : hasProgram(files, process.env, program)
}

/** Without apt-get it says nothing, because `skedia up` prints the command for the machine's own package manager. */
function installSystemPackages() {
  if (process.platform !== 'linux' || !isInstalled({ program: 'apt-get' })) return
  if (process.getuid() === 0) removeServicePolicy()
  const missing = missingPrograms(files, process.env, 'kubelet', 'cluster', 'core', 'feature')
  installPackages(
    missing.map(({ packages: [debian], purpose }) => ({ package: debian, why: `for ${purpose}` })),
    missing.every(({ need }) => need === 'feature') ? 'pods run without them' : 'without them, pods are simulated',
  )
}

function installPackages(missing, consequence) {
  if (missing.length === 0) return
  const list = missing.map((entry) => `${entry.package} (${entry.why})`).join(', ')
  const isRoot = process.getuid?.() === 0
  if (process.env.SKEDIA_NO_APT === '1') {
    process.stdout.write(`setup: missing ${list}; SKEDIA_NO_APT=1, so nothing is installed; ${consequence}\n`)
    return
  }
  if (!isRoot || !isInstalled({ program: 'apt-get' })) {
    process.stdout.write(`setup: missing ${list}; this needs root and apt-get; ${consequence}\n`)
    return
  }
  process.stdout.write(`setup: installing system packages with apt-get (set SKEDIA_NO_APT=1 to prevent this): ${list}\n`)
  if (!withoutServices((env) => aptInstall(missing, env))) process.stdout.write(`setup: apt-get failed (above); ${consequence}\n`)
}

/** Runs `install` while no package may start a service, and keeps the new ones from starting at the next boot. */
function withoutServices(install) {
  const services = { etcd: 'etcd', containerd: 'containerd', 'docker-registry': 'docker-registry', 'nats-server': 'nats-server', pg_ctlcluster: 'postgresql' }
  const absent = Object.keys(services).filter((program) => !isInstalled({ program }))
  try {
    return withServicesDenied(install)
  } finally {
    for (const program of absent) if (isInstalled({ program })) disableService(services[program])
  }
}

/** Uses whichever tool exists. Both work without a running init system. */
function disableService(name) {
  for (const [program, ...args] of [['systemctl', 'disable', name], ['update-rc.d', name, 'disable']]) {
    if (isInstalled({ program })) spawnSync(program, args, { stdio: 'ignore' })
  }
}

function aptInstall(missing, policyEnv) {
  const env = { ...process.env, ...policyEnv, DEBIAN_FRONTEND: 'noninteractive' }
  const install = ['install', '-y', '-qq', '--no-install-recommends', ...missing.map((entry) => entry.package)]
  const quiet = { env, stdio: ['ignore', 'ignore', 'inherit'] }
  if (run('apt-get', install, quiet) === 0) return true
  return run('apt-get', ['update', '-qq'], quiet) === 0 && run('apt-get', install, quiet) === 0
}

const has = (flag) => process.argv.includes(`--${flag}`)

checkNodeVersion()
installDependencies()
// Imported here, because esbuild does not exist before the first `npm ci`.
const { build } = await import('./build.mjs')
await build(root, ['modules', 'package', 'playground'].find(has) ?? 'bundle').catch((error) => fail(`the build failed: ${error.message}`))

const built = (path) => import(pathToFileURL(join(root, 'dist', path)))
const { hasProgram, missingPrograms } = await built('lib/platform/host/programs.js')
const files = (await built('lib/platform/node/files.js')).createNodeFiles()
if (has('system') || has('tests')) installSystemPackages()
if (has('tests')) installPackages(testPackages.filter((entry) => !isInstalled(entry)), 'tests that need them are skipped')
