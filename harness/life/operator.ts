/** The oracle "the advice works": an operator who does only what Skedia prints, until `status` shows ✓. */
import type { ClusterStatus } from '../../cluster/supervisor/cluster-status.ts'
import type { FaultKind } from '../../faults/fault.ts'
import { follow, type Site } from '../operator/advice.ts'
import { LifeViolation, type Observer } from './observer.ts'

/** For each fault that lasts, the advice that makes the operator end it. */
const remedies: Partial<Record<FaultKind, RegExp>> = {
  'full-disk': /^df -h /,
  'no-inodes': /^df -i /,
  'read-only-disk': /^dmesg/,
  'absent-disk': /^mount /,
  'full-store': /^kubectl delete …/,
}

/** A pressure condition outlasts its cause by five minutes. */
const recoveryMs = 480_000

/** Undefined unless `status` shows ✓. The machine that runs the test may itself be short of CPU. */
export function healthyStatus(status: ClusterStatus | undefined): ClusterStatus | undefined {
  return status?.quorum && status.problems.every(({ code }) => code === 'cpu-shortage') ? status : undefined
}

/**
 * Follows the advice until `status` shows ✓, and calls `remedy` if the advice names the cause of `kind`.
 * @throws LifeViolation
 */
export async function recover(
  observer: Observer,
  kind: FaultKind,
  remedy: () => Promise<void>,
): Promise<ClusterStatus> {
  const { machine } = observer
  const repairs: string[] = []
  const site: Site = {
    machines: () => ['here'],
    run: (_, args) => machine.skedia(...args),
    isPermanentlyLost: () => false,
    valueOf: () => undefined,
    repair: (_, command) => void repairs.push(command),
  }
  let healthy: ClusterStatus | undefined
  const tend = async (): Promise<string | undefined> => {
    const { status, advice } = await machine.skedia('status')
    healthy = healthyStatus(status)
    if (healthy) return undefined
    for (const fixes of advice) if (await follow(site, 'here', fixes)) break
    for (const command of new Set(repairs.splice(0))) {
      const [, resource, name] = /^kubectl delete (\w+(?:configuration|binding)) (\S+)$/.exec(command) ?? []
      const path = `/apis/admissionregistration.k8s.io/v1/${resource}s/${name}`
      if (resource) (await machine.api().raw({ method: 'DELETE', path })).body.cancel()
      if (remedies[kind]?.test(command)) await remedy()
    }
    await observer.sleep(1000)
    return status?.problems.map(({ message }) => message).join('; ') ?? JSON.stringify(advice)
  }
  await observer.eventually('the advice works', 'a healthy cluster', tend, recoveryMs)
  if (healthy === undefined) throw new LifeViolation('the advice works', 'there is no status')
  return healthy
}
