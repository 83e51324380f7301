/**
 * The `Target` of store members that are seen only through their client API, so it also works for etcd.
 * Network faults affect only the links between members, and clients still reach each of them.
 */
import { injectByAction } from '../../lib/faults/actions.ts'
import { impairmentOf } from '../../lib/faults/impairments/impairment.ts'
import { type Target, UnsupportedFault } from '../../lib/faults/target.ts'
import type { Sampler } from './sampler.ts'
import type { Subject } from './subject.ts'

export function membersTarget(subject: Subject, sampler: Sampler): Target {
  const { members } = subject
  /** The members that are killed or paused, which the sampler notices only later. */
  const stopped = new Set<string>()
  const isUp = (member: string): boolean => sampler.isResponding(member) && !stopped.has(member)
  return {
    resolve: async (name) => {
      if (name === 'members' || members.length === 1) return members.filter(isUp)
      return (members.includes(name) ? [name] : sampler.inRole(name)).filter(isUp).slice(0, 1)
    },
    inject: async (fault) => {
      const { target: member } = fault
      if (fault.kind === 'full-disk' && subject.fillDisk) return subject.fillDisk(member)
      const impairment = impairmentOf(fault, { members, hosts: members })
      if (impairment) return subject.impair(impairment)
      const isPowerCut = fault.kind === 'power-cut' && subject.cutDiskPower !== undefined
      const stopping = injectByAction(subject, isPowerCut ? { kind: 'kill', target: member } : fault)
      if (!stopping) throw new UnsupportedFault(subject.title, fault)
      stopped.add(member)
      const undo = await stopping
      if (isPowerCut) await subject.cutDiskPower?.(member)
      return async () => {
        const silence = sampler.isResponding(member) ? undefined : 'it stopped responding'
        await undo()
        stopped.delete(member)
        return isPowerCut ? 'its disk dropped what was not synced' : silence
      }
    },
  }
}
