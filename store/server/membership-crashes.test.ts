/**
 * In a cluster of one or two, the remaining members need the old member's vote until they learn of its
 * removal.
 */
import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import type { FixtureMember } from '../cluster.fixture.ts'
import { MembershipWorld } from './membership.fixture.ts'

const confOf = ({ member }: FixtureMember) => defined(member, 'member').inspect.raft.status().confState

for (const members of [1, 2])
  for (const moment of ['begins', 'is left'])
    for (const victims of ['the old leader', 'the others', 'all'])
      void t.test(
        `replacing the leader of ${members} survives killing ${victims} as the joint configuration ${moment}`,
        async (t) => {
          const world = new MembershipWorld({ seed: 1n, members })
          const { cluster } = world
          await world.start()
          await world.untilHealthy()
          const old = await cluster.waitForLeader()
          await world.change((service, respond) =>
            service.members.replace({ remove: world.idOf(old), peerUrls: ['https://m3:2380'] }, respond),
          )
          await world.startJoining('m3')
          const isJoint = () => confOf(old).votersOutgoing.length > 0
          t.ok(await cluster.world.runUntil(isJoint, 5_000, 0.05))
          if (moment === 'is left') t.ok(await cluster.world.runUntil(() => !isJoint(), 5_000, 0.05))
          const others = cluster.members.filter((member) => member !== old)
          const dead = [
            ...(victims === 'the others' ? [] : [old]),
            ...(victims === 'the old leader' ? [] : others),
          ]
          for (const member of dead) cluster.kill(member)
          const endWhenRemoved = () => {
            void old.member?.removed.then(() => cluster.kill(old))
          }
          endWhenRemoved()
          for (const member of dead) {
            await cluster.world.run(2_000)
            await cluster.restart(member)
            if (member === old) endWhenRemoved()
          }
          t.ok(
            await cluster.world.runUntil(() => old.member === undefined, 20_000),
            'the replaced member exits',
          )
          await cluster.waitForLeader()
          t.same(
            await world.names(),
            others.map(({ name }) => name),
          )
          world.check(t)
        },
      )
