-- AlterTable
ALTER TABLE "orders" ADD COLUMN "paid" BOOLEAN;

-- CreateIndex
CREATE INDEX "orders_customer_id_idx" ON "orders"("customer_id");
