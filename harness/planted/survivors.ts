/** Why each surviving bug is hard to detect. The evidence page shows the reason while the bug survives. */
export const survivors: Readonly<Record<string, string>> = {
  'every-append-truncates-the-log':
    'it needs an old append that arrives after a newer one, before either is committed.',
  'a-follower-commits-unverified-entries':
    'it needs an append that ends before the divergent part of a log, with a commit index beyond it.',
  'an-acknowledgement-names-the-last-index':
    'it needs an append that ends before the divergent part of a log.',
  'an-old-terms-acknowledgement-counts':
    'it needs an acknowledgement that is delayed until its recipient leads again with different entries.',
  'a-leader-without-a-quorum-keeps-leading':
    'only the final fault in which the leader receives nothing exposes it, and one seed in seven has that.',
  'a-joint-commit-ignores-the-old-voters':
    'it needs the old majority to lag during the few milliseconds of a joint configuration.',
  'an-unknown-outcome-is-called-safe-to-retry':
    "it needs a write that its member abandons within the client's 500 ms timeout, and that still commits.",
  'a-watch-resumes-one-revision-late':
    'it needs a native watch that loses its member right before a change of its keys.',
  'a-future-watch-gets-older-events':
    'both clients of the store drop events before their start revision, so no history can show it.',
  'leases-run-on-the-wall-clock':
    "it needs a jump of the leader's clock, which only one profile in four generates.",
}
