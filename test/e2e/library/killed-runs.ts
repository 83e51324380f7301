/** Kills a test run with all of its processes after each step of its cluster's start and end. */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import type { Test } from 'tap'
import { createNodeProcesses } from '../../../lib/platform/node/processes.ts'
import type { ClusterOptions } from '../../../cluster/library/types.ts'

const namesIn = (path: string): readonly string[] => (existsSync(path) ? readdirSync(path) : [])

/**
 * Each step is recognized by the cluster's directory, and by whether the run has printed that it is closing.
 */
const steps: Readonly<Record<string, (dir: string, isClosing: boolean) => boolean>> = {
  'the directory exists': (dir) => existsSync(dir),
  'the directory is marked': (dir) => existsSync(`${dir}/.skedia-cluster`),
  'the cluster is defined': (dir) => existsSync(`${dir}/cluster.json`),
  'the certificates are issued': (dir) => existsSync(`${dir}/kubeconfig`),
  'the processes run': (dir) => existsSync(`${dir}/run/processes.json`),
  'the cluster is Ready': (_, isClosing) => isClosing,
  'the supervisor stops': (dir, isClosing) => isClosing && !existsSync(`${dir}/run/supervisor.json`),
  'the directory is being removed': (dir, isClosing) => isClosing && !existsSync(`${dir}/cluster.json`),
}

export async function checkKilledRuns(t: Test, options: ClusterOptions): Promise<void> {
  const root = mkdtempSync(`${tmpdir()}/skedia-killed-`)
  const temporary = `${root}/tmp`
  const index = `${root}/state/skedia/elsewhere`
  mkdirSync(temporary)
  const program = `
    const { startCluster } = await import('skedia')
    const cluster = await startCluster(${JSON.stringify(options)})
    console.log('closing')
    await cluster.close()`
  const start = (TMPDIR: string) =>
    spawn(process.execPath, ['--input-type=module', '-e', program], {
      env: { ...process.env, TMPDIR, XDG_STATE_HOME: `${root}/state` },
      stdio: ['ignore', 'pipe', 'inherit'],
    })
  for (const [step, isReached] of Object.entries(steps)) {
    const left = namesIn(temporary)
    const run = start(temporary)
    const exited = once(run, 'exit')
    let isClosing = false
    run.stdout.on('data', () => (isClosing = true))
    let own: string | undefined
    while (run.exitCode === null && !(own && isReached(`${temporary}/${own}`, isClosing))) {
      await delay(1)
      // The directory is renamed just after its creation, so the first name that appears may not last.
      own = namesIn(temporary).find((name) => !left.includes(name)) ?? own
    }
    t.notOk(run.exitCode, `a run gets as far as: ${step}`)
    if (run.exitCode === null && run.pid !== undefined) killTree(run.pid)
    await exited
    if (isClosing)
      t.same(
        namesIn(temporary).filter((name) => name !== own),
        [],
        'it has removed the earlier runs',
      )
  }
  t.same(await once(start(temporary), 'exit'), [0, null], 'the last run succeeds')
  t.same([namesIn(temporary), namesIn(index)], [[], []], 'nothing is left')
  if (t.passing()) rmSync(root, { recursive: true })
}

/** Stops every process first, so that none can react to the end of another. */
function killTree(rootPid: number): void {
  const processes = createNodeProcesses()
  const stopped = new Set<number>()
  for (let found = [rootPid]; found.length > 0;) {
    for (const pid of found) if (processes.kill(pid, 'SIGSTOP')) stopped.add(pid)
    const table = execFileSync('ps', ['-A', '-o', 'pid=', '-o', 'ppid='], { encoding: 'utf8' })
    found = Array.from(
      table.matchAll(/(\d+) +(\d+)/g),
      ([, pid, parent]) => [Number(pid), Number(parent)] as const,
    )
      .filter(([pid, parent]) => stopped.has(parent) && !stopped.has(pid))
      .map(([pid]) => pid)
  }
  for (const pid of stopped) processes.kill(pid, 'SIGKILL')
}
