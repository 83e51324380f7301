/** `skedia doctor`: checks this machine and prints a fix for each problem. Exits with 1 if a check fails. */
import { exitCodes } from '../../lib/component/cli-error.ts'
import { findStaticBusybox } from '../../lib/platform/host/programs.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { canRunContainers, checkMachine, renderFindings } from '../diagnosis/machine-checks.ts'
import { runTrialCluster } from '../diagnosis/trial-cluster.ts'
import { integer } from '../../lib/component/integer-flag.ts'
import type { Subcommand } from '../subcommand.ts'

interface DoctorFlags {
  readonly quick?: boolean
  readonly image?: string
  readonly timeout: number
  readonly json?: boolean
}

export const doctor: Subcommand = {
  define: (command, choose) => {
    command
      .option('--quick', 'check the prerequisites only; do not start a temporary cluster')
      .option('--image <name>', 'also pull this image, which tests DNS, proxy and firewall')
      .option('--timeout <seconds>', 'timeout of each step in the temporary cluster', integer(1, 3600), 60)
      .option('--json', 'print the findings as one JSON object')
      .action((flags: DoctorFlags) => choose((shell) => runDoctor(shell, flags)))
  },
}

async function runDoctor(shell: Shell, { quick, image, timeout, json }: DoctorFlags): Promise<number> {
  const platform = createNodePlatform({ component: 'cli', logLevel: 'silent' })
  const findings = [...(await checkMachine(shell, platform))]
  if (!quick && canRunContainers(findings) && findStaticBusybox(platform.files, shell.env) !== undefined) {
    if (!json) shell.stderr.write('testing with a temporary cluster (--quick skips this)\n')
    findings.push(...(await runTrialCluster(shell, platform, { image, timeoutSeconds: timeout })))
  } else if (image !== undefined) {
    findings.push({
      check: 'image pull',
      result: 'limited',
      found: 'not tested: no temporary cluster was started',
    })
  }
  shell.stdout.write(json ? `${JSON.stringify({ v: 1, findings })}\n` : renderFindings(findings))
  return findings.some(({ result }) => result === 'broken') ? exitCodes.failed : exitCodes.ok
}
