/** A user's shell in a new project directory, on the machine that `machine.fixture.ts` simulates. */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { messageOf } from '../../../lib/platform/assert.ts'
import { pollUntil } from '../../../harness/real/children.ts'

const installCommands: Readonly<Record<string, string>> = {
  npm: 'npm install --ignore-scripts --prefer-offline --no-audit --no-fund ./skedia-*.tgz',
  pnpm: 'npx --yes pnpm@10 add --ignore-scripts ./skedia-*.tgz',
  yarn: 'npx --yes yarn@1 add --ignore-scripts --non-interactive --cache-folder .yarn --registry "$(npm config get registry)" ./skedia-*.tgz',
}

const timeoutMs = 180_000

/** Tools print German, where it is installed, and local time is not a whole number of hours from UTC. */
const unusualEnvironment = { LC_ALL: 'C.UTF-8', LANGUAGE: 'de', TZ: 'Pacific/Chatham' }

export class Terminal {
  readonly directory = mkdtempSync(`${tmpdir()}/my café-`)
  #machine: ChildProcess | undefined

  /** Packs this checkout and installs the tarball. It needs the registry, so call it before `isolate`. */
  async install(packageManager: string): Promise<void> {
    const command = installCommands[packageManager]
    if (command === undefined) throw new Error(`unknown package manager ${packageManager}`)
    await promisify(execFile)('npm', ['pack', '--ignore-scripts', '--pack-destination', this.directory])
    writeFileSync(`${this.directory}/package.json`, '{"private":true}')
    await this.run(command)
  }

  /** Starts the simulated machine. All later commands run on it and cannot reach the real network. */
  async isolate(): Promise<void> {
    const script = fileURLToPath(new URL('./machine.fixture.js', import.meta.url))
    const machine = spawn('unshare', ['--net', '--mount', process.execPath, script], {
      cwd: this.directory,
      stdio: ['pipe', 'pipe', 'inherit'],
    })
    await once(machine.stdout, 'readable')
    if (machine.stdout.read() === null) throw new Error('the simulated machine did not start')
    this.#machine = machine
  }

  /** Returns the trimmed output. @throws with `code`, `stdout` and `stderr` if the script fails */
  async run(script: string): Promise<string> {
    const { directory } = this
    const enter = this.#machine
      ? ['nsenter', `--target=${this.#machine.pid}`, '--net', '--mount', '--wd']
      : []
    const inherited = Object.entries(process.env).filter(
      ([name]) => !this.#machine || !/^SUDO_|_proxy$|^NODE_EXTRA_CA_CERTS$/i.test(name),
    )
    const env = {
      ...Object.fromEntries(inherited),
      ...unusualEnvironment,
      PATH: `${directory}/node_modules/.bin:${dirname(process.execPath)}:${process.env['PATH']}`,
      KUBECONFIG: `${directory}/state/kubeconfig`,
      KUBECACHEDIR: `${directory}/.kube`,
      XDG_STATE_HOME: `${directory}/.state`,
    }
    const options = { cwd: directory, env, timeout: timeoutMs }
    return (
      await promisify(execFile)('env', [...enter, 'sh', '-ec', `umask 077; ${script}`], options)
    ).stdout.trim()
  }

  /** Repeats `script` until its output matches. @throws with the last output and the cluster's events */
  async waitFor(script: string, expected: RegExp): Promise<string> {
    let last = ''
    const matches = async (): Promise<boolean> => {
      last = await this.run(`(${script}) 2>&1 || true`)
      return expected.test(last)
    }
    try {
      await pollUntil(`${script} printing ${expected}`, matches, { timeoutMs: 90_000, everyMs: 500 })
      return last
    } catch (cause) {
      const state = await this.run('kubectl get pods,events -o wide').catch(messageOf)
      throw new Error(`${messageOf(cause)}; last output: ${last}\n${state}`, { cause })
    }
  }

  read(path: string): string {
    return readFileSync(`${this.directory}/${path}`, 'utf8')
  }

  /** The directory is kept if the purge fails. */
  async close(): Promise<void> {
    try {
      await this.run('[ ! -e state/cluster.json ] || skedia down --purge --dir state')
    } finally {
      this.#machine?.stdin?.end()
    }
    rmSync(this.directory, { recursive: true })
  }
}
