module.exports = {
  up: (queryInterface, { DataTypes }) =>
    queryInterface.createTable("users", {
      id: { type: DataTypes.INTEGER, primaryKey: true, autoIncrement: true },
      name: { type: DataTypes.STRING, allowNull: false, unique: true },
    }),
  down: (queryInterface) => queryInterface.dropTable("users"),
};
