/** Lets drivers connect to another address meanwhile. Tests that use this must not run next to others of their file. */
export async function withVariables(variables: Record<string, string> | undefined, work: () => Promise<void>): Promise<void> {
  const earlier = { ...process.env };
  Object.assign(process.env, variables);
  try {
    await work();
  } finally {
    Object.assign(process.env, earlier);
  }
}
