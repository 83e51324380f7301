/**
 * Resolves the targets that only an application has, such as `primary`, at the moment when a fault begins.
 */
import { isPodReady, isPodTerminating } from '../../../lib/api/core/pod-conditions.ts'
import type { Pod } from '../../../lib/api/persisted.ts'
import { parseTarget } from '../../../lib/faults/active/fault-target.ts'
import { applicationRoleOf } from '../../../lib/faults/application-roles.ts'
import { podTarget } from '../application/pod-observer.ts'
import { describeChecks } from './pod-checks.ts'
import { type CheckedSite, checkPrimary } from './settling.ts'
import { podsAt } from './site.ts'
import { type AppWorkload, workloadsAt } from './workloads.ts'

/** No pod has the role. In a schedule whose faults overlap, that can be the work of an earlier fault. */
export class VacantRole extends Error {}

/**
 * Replaces a role with `pod/NAME`, or with `node/NAME` if the role is spelled `node/ROLE` or `wantsNode` is
 * set. Any other target stands for itself.
 * @throws VacantRole
 */
export async function resolveAppTarget(
  site: CheckedSite,
  target: string,
  wantsNode: boolean,
): Promise<readonly string[]> {
  const role = applicationRoleOf(target)
  const isPod = parseTarget(target).kind === 'pod'
  if (role === undefined && !(isPod && wantsNode)) return [target]
  const holders = await podsOfTarget(site, role ?? target)
  if (!wantsNode && !target.startsWith('node/')) return holders.map(({ metadata }) => podTarget(metadata))
  return [...new Set(holders.map(({ spec }) => `node/${spec.nodeName}`))]
}

/** The pods that a role or `pod/NAME` stands for. @throws VacantRole */
export async function podsOfTarget(site: CheckedSite, target: string): Promise<readonly Pod[]> {
  const running = (await podsAt(site)).filter((pod) => pod.spec.nodeName && !isPodTerminating(pod))
  if (target === 'all') return running
  const holder = await holderOf(site, target, running)
  if (holder) return [holder]
  throw new VacantRole(
    `no pod is ${target}; the pods are ${running.map(({ metadata }) => metadata.name).join(', ')}`,
  )
}

/** The workloads that `all` or a name such as `deployment/web` stands for. @throws VacantRole */
export async function workloadsOfTarget(site: CheckedSite, target: string): Promise<readonly AppWorkload[]> {
  const selected = (await workloadsAt(site)).filter(({ isSelected }) => isSelected)
  const found = selected.filter(({ name }) => target === 'all' || name === target)
  if (found.length > 0) return found
  const names = selected.map(({ name }) => name).join(', ')
  throw new VacantRole(
    names
      ? `there is no ${target}; the workloads are ${names}`
      : 'the pods belong to no Deployment, StatefulSet or DaemonSet',
  )
}

async function holderOf(
  site: CheckedSite,
  target: string,
  running: readonly Pod[],
): Promise<Pod | undefined> {
  if (target === 'any') {
    const [largest] = (await workloadsAt(site))
      .filter(({ isSelected }) => isSelected)
      .sort((a, b) => b.wantedCount - a.wantedCount)
    return running.find((pod) => largest?.owns(pod)) ?? running[0]
  }
  if (target !== 'primary' && target !== 'secondary') {
    const name = target.split('/').at(-1)
    return running.find(({ metadata }) => metadata.name === name)
  }
  const checked = await checkPrimary(site, running)
  const primaries = checked.filter(({ failure }) => failure === undefined).map(({ pod }) => pod)
  if (primaries.length !== 1)
    throw new VacantRole(`primary must pass in exactly one pod (${describeChecks(checked)})`)
  return target === 'primary'
    ? primaries[0]
    : running.find((pod) => !primaries.includes(pod) && isPodReady(pod))
}
