/** `skedia ls`: lists the clusters on this machine. */
import { Option } from 'commander'
import { exitCodes } from '../../lib/component/cli-error.ts'
import { endpointOf } from '../../cluster/definition/configuration.ts'
import { allClusters, type FoundCluster } from '../../cluster/state/directory/location.ts'
import { readControlFile } from '../../cluster/state/directory/control-file.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { renderTable } from '../output/table.ts'
import type { Subcommand } from '../subcommand.ts'

export const ls: Subcommand = {
  define: (command, choose) => {
    command
      .addOption(new Option('-o, --output <form>', 'output format').choices(['text', 'json']).default('text'))
      .action(() =>
        choose(async (shell) => {
          const platform = createNodePlatform({ component: 'cli', logLevel: 'silent' })
          const rows = allClusters(shell, platform.files).map((found) => describe(platform, found))
          if (command.opts<{ output: string }>().output === 'json') {
            shell.stdout.write(`${JSON.stringify({ v: 1, clusters: rows }, undefined, 2)}\n`)
          } else if (rows.length === 0) {
            shell.stdout.write(`no clusters; create one with ${shell.program} up\n`)
          } else {
            const heading = ['name', 'state', 'endpoint', 'members', 'nodes', 'pods', 'directory']
            const cells = rows.map((row) => [
              row.name,
              row.state,
              row.endpoint,
              `${row.members}`,
              `${row.nodes}`,
              row.runtime,
              row.dir,
            ])
            shell.stdout.write(renderTable([heading, ...cells]))
          }
          return exitCodes.ok
        }),
      )
  },
}

function describe(platform: Platform, { cluster, dir }: FoundCluster) {
  return {
    name: cluster.name,
    state: readControlFile(platform, dir) === undefined ? 'stopped' : 'running',
    endpoint: endpointOf(cluster),
    members: cluster.shape.members,
    nodes: cluster.shape.nodes + cluster.shape.fakeNodes,
    runtime: cluster.runtime.kind,
    dir,
  }
}
