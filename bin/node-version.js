/** Says why this runtime is too old for Skedia, if it is. Bun and Deno report a version of Node that says little. */
export function outdatedNodeProblem() {
  const { versions } = process
  if (versions.bun || versions.deno || Number.parseInt(versions.node) >= 26) return undefined
  return `skedia needs Node 26 or later — this is Node ${versions.node}`
}
