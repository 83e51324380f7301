/** `npm run profile`: runs `skedia profile` on the store's leader in a temporary cluster. */
import { withCluster } from './driver.ts'

export interface ProfileOptions {
  readonly scenario: string
  readonly clients: number
  readonly seconds: number
  readonly tool: string
  readonly dir: string
  readonly port: number
}

export function profile({ scenario, clients, seconds, tool, dir, port }: ProfileOptions): Promise<void> {
  const values = { scenario, clients, tool, time: `${seconds}s`, out: dir }
  const flags = Object.entries(values).map(([flag, value]) => `--${flag}=${value}`)
  console.error(`starting three members, then running ${scenario} for ${seconds} s`)
  return withCluster(port + 20, async (cluster) => {
    await cluster.create('--minimal', '--members=3', '--nodes=0', '--runtime=fake')
    const { code, stdout, stderr } = await cluster.skedia('profile', ...flags)
    process.stderr.write(stderr)
    process.stdout.write(stdout)
    process.exitCode = code
  })
}
