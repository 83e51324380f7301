/** Starts from this machine, and removes or replaces a part of it in namespaces that end with each test. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { createNodeFiles } from '../../../lib/platform/node/files.ts'
import { testTimeoutMs } from '../cluster.ts'

/** Runs a script with the functions of `altered-host.sh` until a command fails. Returns its output. */
export function onAlteredHost(script: string): string {
  const dir = mkdtempSync('/var/tmp/skedia-host-')
  const env = {
    PATH: `${process.env['PATH']}:/usr/sbin:/sbin`,
    DIR: dir,
    HOME: `${dir}/home`,
    XDG_STATE_HOME: `${dir}/home`,
    NODE: process.execPath,
    ENTRY: 'bin/skedia.js',
    SCRIPT: script,
  }
  const namespaces = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc']
  const bash = ['bash', '--norc', '-ec', 'exec 2>&1; . test/e2e/host/altered-host.sh; eval "$SCRIPT"']
  const { stdout, stderr } = spawnSync('unshare', [...namespaces, ...bash], {
    env,
    encoding: 'utf8',
    killSignal: 'SIGKILL',
    timeout: testTimeoutMs,
  })
  createNodeFiles().removeTree(dir)
  return stdout + stderr
}

/** A script, and what it must print. */
export type HostCase = readonly [name: string, script: string, expected: RegExp]

const purged = 'nothing left\nleft: \\[\\]'

export function podAnswers(name: string, alteration: string, note = ''): HostCase {
  return [
    `a pod answers ${name}`,
    `${alteration}; up; samplePod; purge`,
    new RegExp(`${note}.*real containers.*the pod answers.*${purged}`, 's'),
  ]
}

export function terminalsWork(name: string, alteration: string): HostCase {
  return [
    `a pod answers, also in a terminal, ${name}`,
    `${alteration}; up --runtime runc; samplePod; terminals; purge`,
    new RegExp(`the pod answers(.*version 1\r.*exit 3){5}.*30 100.*${purged}`, 's'),
  ]
}

/**
 * A case in which `skedia up` refuses to start. Following its advice restores the unaltered host, so the case
 * does not need to start a cluster.
 */
export function upRefuses(alteration: string, cause: string): HostCase {
  return [
    `up --runtime runc refuses, and its advice works, after: ${alteration}`,
    `${alteration}; up --runtime runc || :; purge; follow; skedia doctor --quick`,
    new RegExp(`✗[^\n]*${cause}.*up: 77.*${purged}.*✓ real containers`, 's'),
  ]
}

export function upFallsBack(alteration: string, cause: string): HostCase {
  return [
    `pods are simulated, and real once the advice is followed, after: ${alteration}`,
    `${alteration}; up; follow; skedia down; up --runtime runc; samplePod; purge`,
    new RegExp(`SIMULATED[^\n]*${cause}.*down && .*up --runtime runc.*the pod answers.*${purged}`, 's'),
  ]
}

/** `script` starts a cluster in some other way. */
export function podAnswersAfter(name: string, script: string, printed: string): HostCase {
  return [name, `${script}; samplePod; purge`, new RegExp(`${printed}.*the pod answers.*${purged}`, 's')]
}
