/**
 * The `InjectionTarget` of store members that are seen only through their client API, so it also works for
 * etcd. Network faults affect only the links between members, and clients still reach each of them.
 */
import { undoActions } from '../../lib/faults/actions.ts'
import { isAppliedBy } from '../../lib/faults/fault.ts'
import { impairmentOf } from '../../lib/faults/impairments/impairment.ts'
import { type InjectionTarget, type Undo, UnsupportedFault } from '../../lib/faults/target.ts'
import { unreachable } from '../../lib/platform/assert.ts'
import type { Sampler } from './sampler.ts'
import type { CheckSubject } from './subject.ts'

export function membersTarget(subject: CheckSubject, sampler: Sampler): InjectionTarget {
  const { members } = subject
  /** The members that are killed or paused, which the sampler notices only later. */
  const stopped = new Set<string>()
  const isUp = (member: string): boolean => sampler.isResponding(member) && !stopped.has(member)
  const stop = async (action: 'kill' | 'pause', member: string): Promise<Undo> => {
    stopped.add(member)
    await subject.act(action, member)
    return async () => {
      const silence = sampler.isResponding(member) ? undefined : 'it stopped responding'
      await subject.act(undoActions[action], member)
      stopped.delete(member)
      return silence
    }
  }
  return {
    resolve: async (name) => {
      if (name === 'members' || members.length === 1) return members.filter(isUp)
      return (members.includes(name) ? [name] : sampler.inRole(name)).filter(isUp).slice(0, 1)
    },
    inject: async (fault) => {
      const { target: member } = fault
      const impairment = impairmentOf(fault, { members, hosts: members })
      if (impairment) return subject.impair(impairment)
      const unsupported = new UnsupportedFault(subject.title, fault)
      if (!isAppliedBy('members', fault)) throw unsupported
      switch (fault.kind) {
        case 'kill':
        case 'pause':
          return stop(fault.kind, member)
        case 'full-disk':
          if (!subject.fillDisk) throw unsupported
          return subject.fillDisk(member)
        case 'power-cut': {
          if (!subject.cutDiskPower) throw unsupported
          const restart = await stop('kill', member)
          await subject.cutDiskPower(member)
          return () => restart().then(() => 'its disk dropped what was not synced')
        }
        default:
          return unreachable(fault)
      }
    },
  }
}
