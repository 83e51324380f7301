/** Runs every script in `testdata/` and checks that they cover etcd-io/raft's interaction tests. */
import t from 'tap'
import { createNodeDisk } from '../lib/platform/node/disk.ts'
import { runInteraction } from './interaction.fixture.ts'
import { fileURLToPath } from 'node:url'

const directory = fileURLToPath(new URL('./testdata/', import.meta.url))
const disk = createNodeDisk()
const names = disk.list(directory).filter((name) => name.endsWith('.txt'))

t.ok(names.length >= 15, `found ${names.length} scripts in ${directory}`)
for (const name of names) {
  void t.test(name.slice(0, -4).replaceAll('-', ' '), (t) => {
    const script = new TextDecoder().decode(disk.readFile(`${directory}${name}`))
    t.equal(runInteraction(script), script)
    t.end()
  })
}

/**
 * Maps each file in etcd-io/raft's testdata to the scripts that cover it. Two have no exact counterpart.
 * There are no lease-based reads here, so that script shows that forgetting the leader loses no read.
 * Validation of membership changes cannot be disabled, so that script shows a change being rejected.
 */
const upstream: Readonly<Record<string, readonly string[]>> = {
  async_storage_writes: [
    'two-disk-writes-can-be-in-flight',
    'a-leader-counts-itself-only-after-its-own-sync',
  ],
  async_storage_writes_append_aba_race: ['a-late-disk-ack-does-not-cover-replaced-entries'],
  campaign: ['a-campaign-elects-a-leader-which-commits-an-empty-entry'],
  campaign_learner_must_vote: ['a-learner-unaware-of-its-promotion-votes'],
  checkquorum: ['a-leader-without-a-quorum-steps-down', 'a-follower-with-a-recent-leader-grants-no-votes'],
  confchange_disable_validation: ['a-change-is-refused-while-another-is-not-applied'],
  confchange_v1_add_single: ['a-member-is-added-in-one-step-and-caught-up-by-a-snapshot'],
  confchange_v1_remove_leader: ['a-removed-leader-steps-down-once-a-majority-knows'],
  confchange_v1_remove_leader_stepdown: ['a-removed-leader-stays-while-only-a-minority-knows'],
  confchange_v2_add_double_auto: [
    'a-joint-change-needs-both-majorities-and-is-left-automatically',
    'a-snapshot-carries-an-auto-leave-joint-configuration',
  ],
  confchange_v2_add_double_implicit: ['an-implicit-joint-change-of-one-member-is-left-automatically'],
  confchange_v2_add_single_auto: ['one-member-is-added-and-another-removed'],
  confchange_v2_add_single_explicit: [
    'an-explicit-joint-change-stays-until-it-is-left',
    'leaving-a-joint-configuration-twice-is-harmless',
  ],
  confchange_v2_replace_leader: ['a-leader-replaces-itself-in-one-joint-change'],
  confchange_v2_replace_leader_stepdown: ['a-replaced-leader-stays-until-a-new-majority-knows'],
  forget_leader: ['a-follower-that-forgets-its-leader-grants-pre-votes'],
  forget_leader_prevote_checkquorum: ['a-follower-that-forgets-its-leader-grants-pre-votes'],
  forget_leader_read_only_lease_based: ['forgetting-the-leader-loses-no-read'],
  heartbeat_resp_recovers_from_probing: ['a-heartbeat-response-ends-probing-of-a-caught-up-peer'],
  lagging_commit: ['a-commit-index-missed-once-is-learned-by-the-next-heartbeat'],
  prevote: ['a-member-with-an-old-log-cannot-win-or-disrupt'],
  prevote_checkquorum: ['a-pre-vote-wins-only-if-a-majority-has-no-recent-leader'],
  probe_and_replicate: ['diverged-logs-are-repaired-in-few-round-trips'],
  replicate_pause: ['sending-pauses-at-the-inflight-limit'],
  single_node: ['a-single-member-commits-only-after-its-own-sync'],
  slow_follower_after_compaction: ['a-throttled-follower-whose-entries-are-compacted-gets-a-snapshot'],
  snapshot_succeed_via_app_resp: ['an-append-ack-alone-takes-a-follower-out-of-snapshot-state'],
  snapshot_succeed_via_app_resp_behind: ['an-older-snapshot-suffices-if-the-log-continues-from-it'],
}

void t.test('each of the 28 interaction tests of etcd-io/raft has a script', (t) => {
  t.equal(Object.keys(upstream).length, 28)
  for (const [test, scripts] of Object.entries(upstream)) {
    for (const each of scripts) t.ok(names.includes(`${each}.txt`), `${test}: ${each}.txt`)
  }
  t.end()
})
