/** The supervisor's background work: certificate renewal, scheduled backups and the check of disk space. */
import { freeSpaceBytes } from '../../platform/node/free-space.ts'
import { scheduleBackups } from '../backup/schedule.ts'
import type { CertificateFault } from '../pki/certificate-store.ts'
import { writeConfiguration } from '../definition/configuration.ts'
import { quoted } from '../messages/hints.ts'
import type { Problem } from '../messages/problem.ts'
import { ManagedCluster } from './managed-cluster.ts'

/** Short, because the wall clock can jump, for example when a laptop wakes. */
const certificateCheckMs = 5_000
/** The store refuses writes below this reserve. */
const diskFullBytes = 64 * 1024 * 1024
const diskLowBytes = 512 * 1024 * 1024

export function startMaintenance(managed: ManagedCluster): void {
  managed.supervisor.addProblemSource(() => diskProblems(managed.paths.data))
  renewCertificates(managed)
  scheduleBackups(managed)
}

function diskProblems(path: string): readonly Problem[] {
  const freeBytes = freeSpaceBytes(path)
  if (freeBytes === undefined || freeBytes >= diskLowBytes) return []
  const free = `${Math.floor(freeBytes / 2 ** 20)} MiB free`
  const fixes = [
    { command: `df -h ${quoted(path)}`, why: 'free space on this file system; no restart is needed' },
  ]
  return freeBytes < diskFullBytes
    ? [
        {
          code: 'disk-full',
          severity: 'error',
          message: `the disk is full (${free}), so writes are refused`,
          fixes,
        },
      ]
    : [{ code: 'disk-low', severity: 'warning', message: `the disk is almost full (${free})`, fixes }]
}

function renewCertificates(managed: ManagedCluster): void {
  const { platform, certificates } = managed
  let faults: readonly CertificateFault[] = []
  /** Processes that still use a replaced certificate. */
  const stale = new Set<string>()
  const renew = async () => {
    for (const name of usersOf(managed, faults)) stale.add(name)
    const renewed = await certificates.ensure(managed.cluster, platform.clock.wallMs())
    writeConfiguration(platform.files, managed)
    if (renewed.length > 0) managed.note(`renewed certificates: ${renewed.join(' ')}`)
    for (const name of stale) {
      stale.delete(name)
      await managed.restart(name)
    }
    faults = []
  }
  const fixes = [{ command: 'skedia logs supervisor', why: 'renewal is automatic and is logged here' }]
  managed.supervisor.addProblemSource(() => {
    const [first, ...others] = faults.filter(({ reason }) => reason !== 'expiring' && reason !== 'outdated')
    if (first === undefined) return []
    const message = `the certificate ${first.name}.crt is ${first.reason}${others.length > 0 ? ` (and ${others.length} more)` : ''}`
    return [{ code: 'certificate-invalid', severity: 'error', message, fixes }]
  })
  const onFailure: Problem = {
    code: 'certificate-renewal-failed',
    severity: 'warning',
    message: 'cannot renew certificates',
    fixes,
  }
  managed.repeat(onFailure, certificateCheckMs, async () => {
    await managed.settled()
    if (managed.isBusy) return
    faults = certificates.faults(managed.cluster, platform.clock.wallMs())
    if (faults.length > 0 || stale.size > 0) await managed.exclusively('certificate renewal', renew)
  })
}

/** The processes that read these certificates only at startup. Store members reload theirs. */
function usersOf(
  { cluster, supervisor }: ManagedCluster,
  faults: readonly CertificateFault[],
): readonly string[] {
  return cluster.processes.flatMap(({ name: process, kind }) => {
    const { args } = supervisor.commandLineOf(process)
    const isUsed = ({ name }: CertificateFault) =>
      name === 'ca' ||
      name.startsWith(`${process}-`) ||
      args.some((arg) => arg.endsWith(`/${name}.crt`) || arg.endsWith(`/${name}.kubeconfig`))
    return kind !== 'store' && faults.some(isUsed) ? process : []
  })
}
