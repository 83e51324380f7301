/** A directory in which a test runs `skedia` on several cluster directories, and observes what changes. */
import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, readdirSync, readFileSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import { createNodeProcesses } from '../../../lib/platform/node/processes.ts'
import { type CliResult, parseJsonOutput } from '../cluster.ts'

export const processes = createNodeProcesses()

export class Workspace {
  readonly root = mkdtempSync(`${realpathSync(tmpdir())}/skedia-ownership-`)
  readonly env: Readonly<Record<string, string>> = {
    PATH: process.env['PATH'] ?? '',
    HOME: this.root,
    XDG_STATE_HOME: `${this.root}/state`,
    TMPDIR: this.root,
  }
  readonly #started = new Set<string>()

  async skedia(dir: string, ...args: readonly string[]): Promise<CliResult> {
    if (args[0] === 'up') this.#started.add(dir)
    const { code, stdout, stderr } = await processes.run({
      command: process.execPath,
      args: ['bin/skedia.js', ...args, '--dir', dir],
      env: this.env,
      timeoutMs: 120_000,
      allowFailure: true,
    })
    return { code: code ?? -1, stdout, stderr }
  }

  async mustSkedia(dir: string, ...args: readonly string[]): Promise<CliResult> {
    const result = await this.skedia(dir, ...args)
    if (result.code !== 0) throw new Error(`skedia ${args.join(' ')}:\n${result.stdout}${result.stderr}`)
    return result
  }

  /** The directories that `skedia ls` shows. */
  listed(): readonly string[] {
    const index = `${this.root}/state/skedia/elsewhere`
    return readdirSync(index)
      .filter((name) => !name.endsWith('.mount'))
      .map((name) => readFileSync(`${index}/${name}`, 'utf8'))
      .toSorted()
  }

  async purgeAll(): Promise<void> {
    for (const dir of this.#started)
      if (existsSync(`${dir}/cluster.json`)) await this.mustSkedia(dir, 'down', '--purge')
  }

  async close(): Promise<void> {
    await this.purgeAll()
    rmSync(this.root, { recursive: true })
  }
}

/** Runs a shell script, in which `$1` and so on are `args`. */
export function sh(script: string, ...args: readonly string[]): string {
  return execFileSync('sh', ['-ec', script, 'sh', ...args], { encoding: 'utf8' })
}

/** The supervisor first, then its watchdog and its other children. */
export function pidsOf(dir: string): readonly number[] {
  const read = (name: string) => readFileSync(`${dir}/run/${name}.json`, 'utf8')
  const children = parseJsonOutput<readonly { pid: number }[]>(read('processes'))
  return [parseJsonOutput<{ pid: number }>(read('supervisor')), ...children].map(({ pid }) => pid)
}

export function processStateOf(pid: number): 'gone' | 'frozen' | 'running' {
  const found = processes.find(pid)
  if (found === undefined) return 'gone'
  return found.state === 'T' ? 'frozen' : 'running'
}

/** Freezes all first, so that none can react to the end of another. */
export async function freezeAndKill(frozen: readonly number[], killed: readonly number[]): Promise<void> {
  for (const pid of frozen) processes.kill(pid, 'SIGSTOP')
  await waitUntil('the processes freeze', () => frozen.every((pid) => processStateOf(pid) !== 'running'))
  for (const pid of killed) processes.kill(pid, 'SIGKILL')
  await waitUntil('the processes exit', () => killed.every((pid) => processStateOf(pid) === 'gone'))
}

export async function waitUntil(what: string, isReached: () => boolean): Promise<void> {
  const deadlineMs = performance.now() + 60_000
  while (!isReached()) {
    if (performance.now() > deadlineMs) throw new Error(`timed out waiting until ${what}`)
    await delay(10)
  }
}
