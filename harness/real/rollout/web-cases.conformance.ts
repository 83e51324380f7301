/** Runs every case of `web-server.fixture.ts` on one real cluster, each through an attachment of its own. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname } from 'node:path'
import type { Test } from 'tap'
import { attachCluster } from '../../../cluster/library/attach-cluster.ts'
import { startCluster } from '../../../cluster/library/start-cluster.ts'
import { verdictText } from '../../report/run-text.ts'
import { reportedSteps } from '../../report/step-text.ts'
import { testWebCase, webCases } from './web-server.fixture.ts'

/** A case that must hold runs `times.correct` times, and a mistake `times.mistaken` times. */
export async function webCasesConformance(
  t: Test,
  times: { readonly correct: number; readonly mistaken: number },
): Promise<void> {
  const runsDir = mkdtempSync(`${tmpdir()}/skedia-runs-`)
  const owner = await startCluster({ members: 1, nodes: 3, runtime: 'runc', kubernetesVersion: '1.36' })
  t.teardown(() => owner.close().finally(() => rmSync(runsDir, { recursive: true })))
  for (const [name, webCase] of Object.entries(webCases)) {
    const { cause } = webCase
    await t.test(
      cause ? `${name} is a violation, with the cause ${cause}` : `${name} holds`,
      { timeout: 0 },
      async (t) => {
        for (let round = 0; round < (cause ? times.mistaken : times.correct); round += 1) {
          const cluster = await attachCluster({ directory: dirname(owner.kubeconfigPath) })
          const run = await testWebCase(cluster, webCase, runsDir).finally(() => cluster.close())
          const named = reportedSteps(run).flatMap(({ causes }) => causes.map((one) => one.name))
          t.same(
            { result: run.verdict.result, cause: named[0] },
            { result: cause ? 'violated' : 'held', cause },
            verdictText(run),
          )
        }
      },
    )
  }
}
