/**
 * Holds every conversation in `testdata/`, and keeps the account of etcd-io/raft's interaction tests: which
 * conversation proves here what each of them proves there.
 */
import t from 'tap'
import { createNodeDisk } from '../platform/node/disk.ts'
import { runConversation } from './conversation.fixture.ts'
import { fileURLToPath } from 'node:url'

const directory = fileURLToPath(new URL('./testdata/', import.meta.url))
const disk = createNodeDisk()
const names = disk.list(directory).filter((name) => name.endsWith('.txt'))

t.ok(names.length >= 15, `there are conversations to hold in ${directory}: ${names.length}`)
for (const name of names) {
  void t.test(name.slice(0, -4).replaceAll('-', ' '), (t) => {
    const script = new TextDecoder().decode(disk.readFile(`${directory}${name}`))
    t.equal(runConversation(script), script)
    t.end()
  })
}

/**
 * etcd-io/raft's testdata, file by file. Two have no counterpart to the letter: reads by lease do not exist
 * here, so what is shown is that forgetting a leader loses no read; and the check of membership changes
 * cannot be switched off, so what is shown is that it refuses.
 */
const upstream: Readonly<Record<string, readonly string[]>> = {
  async_storage_writes: [
    'two-appends-are-under-way-to-one-disk',
    'a-leader-counts-itself-only-after-its-own-disk',
  ],
  async_storage_writes_append_aba_race: ['a-late-disk-ack-does-not-vouch-for-replaced-entries'],
  campaign: ['a-campaign-elects-a-leader-which-commits-an-empty-entry'],
  campaign_learner_must_vote: ['a-member-that-still-believes-to-be-a-learner-votes'],
  checkquorum: [
    'a-leader-that-hears-no-quorum-steps-down',
    'a-follower-that-has-just-heard-its-leader-grants-nothing',
  ],
  confchange_disable_validation: ['a-change-is-refused-while-another-is-not-applied'],
  confchange_v1_add_single: ['a-member-is-added-in-one-step-and-caught-up-by-a-snapshot'],
  confchange_v1_remove_leader: ['a-removed-leader-leads-on-until-the-others-know'],
  confchange_v1_remove_leader_stepdown: ['a-removed-leader-does-not-go-before-a-majority-knows'],
  confchange_v2_add_double_auto: [
    'a-joint-change-needs-both-majorities-and-is-left-by-itself',
    'a-snapshot-carries-a-joint-configuration-that-leaves-itself',
  ],
  confchange_v2_add_double_implicit: ['an-implicit-joint-change-of-one-member-is-left-by-itself'],
  confchange_v2_add_single_auto: ['one-member-is-added-and-another-removed'],
  confchange_v2_add_single_explicit: [
    'an-explicit-joint-change-stays-until-it-is-told-to-leave',
    'leaving-a-joint-configuration-twice-is-harmless',
  ],
  confchange_v2_replace_leader: ['a-leader-replaces-itself-in-one-joint-change'],
  confchange_v2_replace_leader_stepdown: ['a-leader-that-replaces-itself-leads-until-the-rest-knows'],
  forget_leader: ['who-has-forgotten-its-leader-grants-pre-votes'],
  forget_leader_prevote_checkquorum: ['who-has-forgotten-its-leader-grants-pre-votes'],
  forget_leader_read_only_lease_based: ['who-has-forgotten-its-leader-loses-no-read'],
  heartbeat_resp_recovers_from_probing: ['a-heartbeat-answer-frees-a-caught-up-peer-from-probing'],
  lagging_commit: ['a-commit-index-missed-once-is-learned-by-the-next-heartbeat'],
  prevote: ['a-member-with-an-old-log-cannot-win-nor-disturb'],
  prevote_checkquorum: ['a-pre-vote-is-won-only-when-a-majority-hears-no-leader'],
  probe_and_replicate: ['diverged-logs-are-repaired-in-few-round-trips'],
  replicate_pause: ['sending-pauses-at-the-inflight-limit'],
  single_node: ['a-single-member-commits-only-after-its-own-disk'],
  slow_follower_after_compaction: ['a-throttled-follower-whose-entries-are-compacted-gets-a-snapshot'],
  snapshot_succeed_via_app_resp: ['an-append-ack-alone-takes-a-follower-out-of-snapshot-state'],
  snapshot_succeed_via_app_resp_behind: ['an-ack-of-an-older-snapshot-suffices-when-the-log-goes-on-from-it'],
}

void t.test('each of the 28 interaction tests of etcd-io/raft has its conversation', (t) => {
  t.equal(Object.keys(upstream).length, 28)
  for (const [test, conversations] of Object.entries(upstream)) {
    for (const each of conversations) t.ok(names.includes(`${each}.txt`), `${test}: ${each}.txt`)
  }
  t.end()
})
