/** Under Yarn's Plug'n'Play Node finds packages only through Yarn's loaders. */

/** The part of NODE_OPTIONS that a child process needs in order to import this package's dependencies. */
export function packageLoaderOptions(): string {
  return process.env['NODE_OPTIONS']?.match(/--[\w-]+ ("[^"]*\.pnp\.[^"]*"|\S*\.pnp\.\S*)/g)?.join(' ') ?? ''
}
