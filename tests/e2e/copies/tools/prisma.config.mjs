import { PrismaPg } from "@prisma/adapter-pg";

// Prisma's schema engine as WebAssembly, which is part of its npm package.
export default {
  experimental: { adapter: true },
  engine: "js",
  schema: "prisma/schema.prisma",
  adapter: async () => new PrismaPg({ connectionString: process.env.DATABASE_URL }),
};
